/**
 * HTTP contract tests for tasks, on real workerd. See submissions.test.ts for the validation of merkle
 * inputs, contract-provers.test.ts for the prover routes, and deadlines.test.ts for expiry.
 */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { type Cluster, eventually, logTime, ready, slowestClock, startCluster } from "./harness.ts";
import { attemptsOf, submitTask, TestProver, taskOf } from "./provers.ts";

const UNKNOWN_ID = "00000000-0000-4000-8000-000000000000";

let cluster: Cluster;
let prover: TestProver;
beforeAll(async () => {
  // The test prover sends no regular heartbeats, so use a long lease to keep it from being declared dead.
  cluster = await startCluster({ variables: { LEASE_MS: "600000" } });
  await ready(cluster);
  prover = new TestProver(cluster, "prover", 100);
  await prover.register();
});
/** Each test begins without waiting tasks. */
afterEach(async () => {
  const { status, text } = await cluster.post("/api/v1/tasks/bulk", {
    action: "cancel",
    filter: { circuit: "merkle" },
  });
  if (status !== 200) throw new Error(text);
});
afterAll(() => cluster.stop());

const cancel = (taskId: string) => cluster.post(`/api/v1/tasks/${taskId}/cancel`, "");
const retry = (taskId: string) => cluster.post(`/api/v1/tasks/${taskId}/retry`, {});
/** Counts the log entries, excluding the one that starts each term. */
async function entries(): Promise<number> {
  const { body } = await cluster.json("/status");
  return Number(body.last_log_index) - Number(body.current_term);
}
const inMs = (ms: number) => new Date(Date.now() + ms).toISOString();

async function failed(options: object = {}): Promise<string> {
  const taskId = await submitTask(cluster, options);
  const { lease_id } = await prover.takeOne();
  await prover.fail(lease_id, { retryable: false });
  return taskId;
}

describe("POST /api/v1/tasks/{circuit}: optional fields of every submission", () => {
  test("priority: the task with the higher priority is leased first", async () => {
    const low = await submitTask(cluster, { priority: -1 });
    const high = await submitTask(cluster, { priority: 1 });
    expect((await prover.take(2)).map(({ task_id }) => task_id)).toEqual([high, low]);
  });

  test("delay_ms: the task is scheduled, and not_before shows when it becomes available", async () => {
    const taskId = await submitTask(cluster, { delay_ms: 600_000 });
    const task = await taskOf(cluster, taskId);
    expect(task.status).toBe("scheduled");
    expect(Date.parse(task.not_before ?? "") - Date.parse(task.created_at)).toBe(600_000);
    expect((await prover.pull()).status).toBe(204);
  });

  test("delay_ms: the task becomes pending only after the delay", async () => {
    const taskId = await submitTask(cluster, { delay_ms: 500 });
    await eventually("it is pending", async () => (await taskOf(cluster, taskId)).status === "pending");
    const { not_before = "" } = await taskOf(cluster, taskId);
    expect(await logTime(cluster)).toBeGreaterThanOrEqual(Date.parse(not_before));
    expect((await prover.takeOne()).task_id).toBe(taskId);
  });

  test("delay_ms: a waiting pull gets the task as soon as it is due", async () => {
    const taskId = await submitTask(cluster, { delay_ms: 800 });
    const { status, body } = await prover.pull(1, 20);
    expect([status, body.leases?.map((lease) => lease.task_id)]).toEqual([200, [taskId]]);
  });

  test.each<[string, object, RegExp]>([
    ["in the past", { deadline: "2020-01-01T00:00:00Z" }, /^deadline must be in the future/],
    [
      "before the end of the delay",
      { delay_ms: 60_000, deadline: "SOON" },
      /^deadline must be later than the end of the task's delay/,
    ],
    ["that is no time", { deadline: "tomorrow" }, /^deadline must be an RFC 3339 time/],
    ["that is a number", { deadline: 1_900_000_000 }, /^deadline must be an RFC 3339 time/],
  ])("deadline: returns 400 for a value %s", async (_, options, sentence) => {
    const text = JSON.stringify({ leaves: ["dead"], ...options }).replace("SOON", inMs(30_000));
    const { status, body } = await cluster.post("/api/v1/tasks/merkle", text);
    expect([status, body.code]).toEqual([400, "invalid-request"]);
    expect(body.detail).toMatch(sentence);
  });

  test("max_attempts: the task is retried with backoff, and fails after that many attempts", async () => {
    const taskId = await submitTask(cluster, { max_attempts: 2 });
    await prover.fail((await prover.takeOne()).lease_id);
    expect(await taskOf(cluster, taskId)).toMatchObject({ status: "pending", attempts_spent: 1 });
    const { body } = await prover.pull(1, 20);
    await prover.fail(body.leases?.[0]?.lease_id ?? "");
    expect(await taskOf(cluster, taskId)).toMatchObject({ status: "failed", attempts_spent: 2, attempt: 2 });
  });
});

describe("GET /api/v1/tasks/{id}", () => {
  test("omits empty fields and secrets, and returns the same task on every replica", async () => {
    const taskId = await submitTask(cluster, { tags: ["seen"], priority: 2 });
    const { status, body, text, headers } = await cluster.json(`/api/v1/tasks/${taskId}`);
    expect(status).toBe(200);
    expect(Object.keys(body)).toEqual([
      "success",
      "task_id",
      "status",
      "circuit_type",
      "merkle_root",
      "public_inputs",
      "created_at",
      "circuit",
      "priority",
      "max_attempts",
      "attempts_spent",
      "losses",
      "tags",
      "input_retention",
      "created_index",
      "waiting",
      "request_id",
    ]);
    expect(body).toMatchObject({
      success: true,
      task_id: taskId,
      status: "pending",
      circuit_type: "merkle_proof",
    });
    expect(text.match(/"status":/g)).toHaveLength(1);
    expect(text).not.toMatch(/null|leaves|blinding/);
    const index = Number(headers.get("x-raft-applied-index"));
    expect(index).toBeGreaterThan(0);
    for (const name of cluster.names) {
      const { request_id: _, ...shown } = await taskOf(cluster, taskId, `/replicas/${name}`);
      expect(body).toMatchObject(shown);
    }
  });

  test("a task is assigned once leased, and in_progress after the first heartbeat for its lease", async () => {
    const taskId = await submitTask(cluster);
    const { lease_id } = await prover.takeOne();
    const assigned = await taskOf(cluster, taskId);
    expect(assigned).toMatchObject({
      status: "assigned",
      attempt: 1,
      worker_id: "prover",
      started_at: expect.any(String),
    });
    await prover.heartbeat([lease_id]);
    await eventually(
      "it is in progress",
      async () => (await taskOf(cluster, taskId)).status === "in_progress",
    );
    expect((await taskOf(cluster, taskId)).started_at).toBe(assigned.started_at);
    await prover.release(lease_id);
    expect(await taskOf(cluster, taskId)).not.toHaveProperty("worker_id");
  });

  test("?wait responds when the task finishes or the wait times out", async () => {
    const taskId = await submitTask(cluster);
    const began = await slowestClock(cluster);
    expect((await cluster.json(`/api/v1/tasks/${taskId}?wait=0.3`)).body.status).toBe("pending");
    expect(Date.now() - began).toBeGreaterThanOrEqual(290);
    const ended = cluster.json(`/api/v1/tasks/${taskId}`, { headers: { prefer: "wait=20" } });
    await cancel(taskId);
    expect((await ended).body.status).toBe("cancelled");
    expect((await cluster.json(`/api/v1/tasks/${taskId}?wait=26`)).status).toBe(400);
  });

  test("returns 400 for an invalid ID and 404 for an unknown one, and ignores the ID's case", async () => {
    const malformed = await cluster.json("/api/v1/tasks/42");
    expect([malformed.status, malformed.body.code]).toEqual([400, "invalid-request"]);
    const unknown = await cluster.json(`/api/v1/tasks/${UNKNOWN_ID}`);
    expect([unknown.status, unknown.body.error]).toEqual([404, "Task not found"]);
    const taskId = await submitTask(cluster);
    expect((await cluster.json(`/api/v1/tasks/${taskId.toUpperCase()}`)).body.task_id).toBe(taskId);
  });
});

describe("GET /api/v1/tasks/{id}/attempts", () => {
  test("lists all attempts with worker, times, outcome and error", async () => {
    const taskId = await submitTask(cluster, { max_attempts: 1 });
    await prover.release((await prover.takeOne()).lease_id);
    const { lease_id } = await prover.takeOne();
    await prover.fail(lease_id);
    const { status, body } = await cluster.json(`/api/v1/tasks/${taskId}/attempts`);
    const time = expect.stringMatching(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/);
    const index = expect.any(Number);
    const both = {
      worker_id: "prover",
      granted_at: time,
      granted_index: index,
      ended_at: time,
      ended_index: index,
    };
    expect([status, body.items]).toEqual([
      200,
      [
        { attempt: 1, ...both, outcome: "released" },
        {
          attempt: 2,
          ...both,
          outcome: "failed",
          error: "test-failure: on purpose",
          error_code: "test-failure",
        },
      ],
    ]);
    expect((await cluster.json(`/api/v1/tasks/${UNKNOWN_ID}/attempts`)).status).toBe(404);
  });
});

describe("GET /api/v1/tasks/{id}/proof", () => {
  test("returns 404 for every file until there is a proof, and 400 for an unknown file", async () => {
    const taskId = await submitTask(cluster);
    for (const query of ["", "?file=public", "?file=verification_key"]) {
      const { status, body } = await cluster.json(`/api/v1/tasks/${taskId}/proof${query}`);
      expect([status, body.code]).toEqual([404, "proof-not-found"]);
    }
    expect((await cluster.json(`/api/v1/tasks/${taskId}/proof?file=witness`)).status).toBe(400);
    expect((await cluster.json(`/api/v1/tasks/${UNKNOWN_ID}/proof`)).body.code).toBe("task-not-found");
  });
});

describe("POST /api/v1/tasks/{id}/cancel", () => {
  test("cancels a waiting task, and is idempotent", async () => {
    const taskId = await submitTask(cluster);
    for (let time = 0; time < 2; time++) {
      const { status, body } = await cancel(taskId);
      expect([status, body]).toEqual([
        200,
        { success: true, task_id: taskId, status: "cancelled", request_id: body.request_id },
      ]);
    }
    expect((await prover.pull()).status).toBe(204);
    expect(await taskOf(cluster, taskId)).toMatchObject({
      status: "cancelled",
      completed_at: expect.any(String),
    });
  });

  test("notifies a running prover at its next heartbeat, and rejects its proof", async () => {
    const taskId = await submitTask(cluster);
    const { lease_id } = await prover.takeOne();
    await prover.heartbeat([lease_id]);
    expect((await cancel(taskId)).status).toBe(200);
    expect((await prover.heartbeat([lease_id])).body).toMatchObject({
      leases: [{ lease_id, directive: "cancel" }],
      missing: [],
    });
    const late = await prover.complete(lease_id, { proof: {}, public_inputs: [] });
    expect([late.status, late.body.code]).toEqual([409, "lease-superseded"]);
    expect(await attemptsOf(cluster, taskId)).toMatchObject([{ outcome: "cancelled" }]);
  });

  test("returns 409 for a failed task, 404 for an unknown one and 400 for an invalid ID", async () => {
    const taskId = await failed();
    const over = await cancel(taskId);
    expect([over.status, over.body.code]).toEqual([409, "task-conflict"]);
    const unknown = await cancel(UNKNOWN_ID);
    expect([unknown.status, unknown.body.error]).toEqual([404, "Task not found"]);
    expect((await cancel("42")).status).toBe(400);
  });

  test("allows the same content to be submitted again as a new task", async () => {
    const leaves = ["cafe01"];
    const first = await cluster.post("/api/v1/tasks/merkle", { leaves });
    await cancel(String(first.body.task_id));
    const second = await cluster.post("/api/v1/tasks/merkle", { leaves });
    expect(second.status).toBe(202);
    expect(second.body.task_id).not.toBe(first.body.task_id);
    const back = await retry(String(first.body.task_id));
    expect([back.status, back.body.code]).toEqual([409, "task-conflict"]);
  });
});

describe("POST /api/v1/tasks/{id}/retry", () => {
  test("requeues a failed task immediately, with one more attempt", async () => {
    const taskId = await failed({ max_attempts: 1 });
    const { status, body } = await retry(taskId);
    expect([status, body]).toEqual([
      200,
      { success: true, task_id: taskId, status: "pending", request_id: body.request_id },
    ]);
    expect(await taskOf(cluster, taskId)).toMatchObject({ attempts_spent: 1, max_attempts: 2 });
    expect((await prover.takeOne()).task_id).toBe(taskId);
  });

  test("makes canceled and delayed tasks available immediately", async () => {
    const cancelled = await submitTask(cluster);
    await cancel(cancelled);
    const delayed = await submitTask(cluster, { delay_ms: 60_000 });
    for (const taskId of [cancelled, delayed]) {
      expect((await retry(taskId)).body.status).toBe("pending");
    }
    expect((await prover.take(2)).map(({ task_id }) => task_id)).toEqual([cancelled, delayed]);
  });

  test("returns 409 for a running task and 404 for an unknown one", async () => {
    const taskId = await submitTask(cluster);
    const { lease_id } = await prover.takeOne();
    const running = await retry(taskId);
    expect([running.status, running.body.code]).toEqual([409, "task-conflict"]);
    await prover.fail(lease_id, { retryable: false });
    expect((await retry(UNKNOWN_ID)).status).toBe(404);
  });
});

describe("POST /api/v1/tasks/batch", () => {
  interface Batch {
    readonly items: readonly {
      readonly index: number;
      readonly status?: string;
      readonly task_id?: string;
      readonly problem?: { readonly code: string; readonly detail: string; readonly errors: unknown };
    }[];
  }
  const post = (items: unknown, key?: string) =>
    cluster.post<Batch>(
      "/api/v1/tasks/batch",
      { items },
      key === undefined ? {} : { "idempotency-key": key },
    );
  const item = (leaf: string, options: object = {}) => ({
    circuit: "merkle",
    input: { leaves: [leaf] },
    ...options,
  });

  test("returns a result for each item: accepted, cached or an error", async () => {
    const { status, body } = await post([
      item("ba01", { priority: 3, tags: ["batch"] }),
      item("ba02", { delay_ms: 60_000 }),
      item("0xBA01"),
      item("xyz"),
      { circuit: "sudoku", input: {} },
      item("ba03", { priority: 101 }),
      { circuit: "merkle" },
      "merkle",
    ]);
    expect(status).toBe(200);
    expect(body.items.map(({ index }) => index)).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
    const [first, delayed, cached, ...wrong] = body.items;
    expect([first?.status, delayed?.status, cached?.status]).toEqual(["pending", "scheduled", "cached"]);
    expect(cached?.task_id).toBe(first?.task_id);
    expect(await taskOf(cluster, first?.task_id ?? "")).toMatchObject({ priority: 3, tags: ["batch"] });
    expect(wrong.map(({ problem, task_id }) => [problem?.code, task_id])).toEqual([
      ["invalid-request", undefined],
      ["circuit-unknown", undefined],
      ["invalid-request", undefined],
      ["invalid-request", undefined],
      ["invalid-request", undefined],
    ]);
    expect(wrong[0]?.problem?.errors).toMatchObject([{ pointer: "/input/leaves/0" }]);
    expect(wrong[2]?.problem?.detail).toBe("priority must be at most 100");
    await cancel(delayed?.task_id ?? "");
  });

  test("creates no duplicates when retried with the same idempotency key", async () => {
    const items = ["be01", "be02", "be03"].map((leaf) => item(leaf));
    const first = await post(items, "batch-1");
    const again = await post(items, "batch-1");
    expect(first.headers.get("idempotency-replayed")).toBeNull();
    expect(again.headers.get("idempotency-replayed")).toBe("true");
    expect(again.body.items).toEqual(first.body.items);
    const other = await post(items.slice(1), "batch-1");
    expect([other.status, (other.body as { code?: string }).code]).toEqual([422, "idempotency-key-reused"]);
  });

  test("accepts 500 items in one log entry, and refuses 501", async () => {
    const items = Array.from({ length: 501 }, (_, at) => item(`bc${(at + 4_096).toString(16)}`));
    expect((await post(items)).status).toBe(400);
    expect((await post([])).status).toBe(400);
    const before = await entries();
    const { status, body } = await post(items.slice(1), "large");
    expect([status, new Set(body.items.map(({ task_id }) => task_id)).size]).toEqual([200, 500]);
    expect((await entries()) - before).toBe(1);
    const page = await cluster.json<{ items: { task_id: string }[] }>("/api/v1/tasks?limit=500");
    const newest = page.body.items.map(({ task_id }) => task_id);
    expect(newest).toEqual(body.items.map(({ task_id }) => task_id).reverse());
  });

  test("splits a large batch across log entries, and creates no duplicates on an idempotent retry", async () => {
    const tags = Array.from({ length: 16 }, (_, at) => `${at}`.padEnd(64, "x"));
    const items = Array.from({ length: 480 }, (_, at) => item(`bd${(at + 4_096).toString(16)}`, { tags }));
    const before = await entries();
    const first = await post(items, "wide");
    expect(first.body.items.map(({ status }) => status)).toEqual(items.map(() => "pending"));
    const after = await entries();
    expect(after - before).toBe(2);
    const again = await post(items, "wide");
    expect(again.body.items).toEqual(first.body.items);
    expect(again.headers.get("idempotency-replayed")).toBe("true");
    expect(await entries()).toBe(after);
  });
});

describe("POST /api/v1/tasks/bulk", () => {
  const bulk = (body: object) => cluster.post("/api/v1/tasks/bulk", body);

  test("cancels the tasks that match a filter, unless dry_run is set or expected_count is wrong", async () => {
    const tags = ["bulk-1"];
    const waiting = await Promise.all([1, 2, 3].map(() => submitTask(cluster, { tags })));
    const other = await submitTask(cluster);
    const filter = { tag: "bulk-1", status: ["pending", "scheduled"] };
    const dry = await bulk({ action: "cancel", filter, dry_run: true });
    expect(dry.body).toMatchObject({ dry_run: true, matched: 3, changed: 0, skipped: 0, remaining: 3 });
    const refused = await bulk({ action: "cancel", filter, expected_count: 2 });
    expect([refused.status, refused.body.code, refused.body.matched]).toEqual([409, "count-mismatch", 3]);
    for (const taskId of waiting) expect((await taskOf(cluster, taskId)).status).toBe("pending");
    const done = await bulk({ action: "cancel", filter, expected_count: 3 });
    expect([done.status, done.body]).toEqual([
      200,
      {
        success: true,
        action: "cancel",
        dry_run: false,
        matched: 3,
        changed: 3,
        skipped: 0,
        remaining: 0,
        request_id: done.body.request_id,
      },
    ]);
    for (const taskId of waiting) expect((await taskOf(cluster, taskId)).status).toBe("cancelled");
    expect((await taskOf(cluster, other)).status).toBe("pending");
    expect((await bulk({ action: "cancel", filter })).body).toMatchObject({ matched: 0, changed: 0 });
    const back = await bulk({ action: "retry", filter: { tag: "bulk-1" } });
    expect(back.body).toMatchObject({ matched: 3, changed: 3 });
  });

  test("changes thousands of tasks with one request", async () => {
    for (let round = 0; round < 3; round++) {
      const items = Array.from({ length: 500 }, (_, at) => ({
        circuit: "merkle",
        input: { leaves: [`cb${(round * 500 + at + 4_096).toString(16)}`] },
        tags: ["bulk-many"],
      }));
      expect((await cluster.post("/api/v1/tasks/batch", { items })).status).toBe(200);
    }
    const { body } = await bulk({ action: "cancel", filter: { tag: "bulk-many" } });
    expect(body).toMatchObject({ matched: 1_500, changed: 1_500, remaining: 0 });
  });

  test.each<[string, object, RegExp]>([
    ["without an action", { filter: { tag: "x" } }, /^action is missing: it must be one of cancel, retry/],
    ["with an unknown action", { action: "archive", filter: { tag: "x" } }, /^action must be one of/],
    ["without a filter", { action: "cancel" }, /^filter /],
    ["without any condition", { action: "cancel", filter: {} }, /^filter must have at least one condition/],
    ["with an unknown status", { action: "cancel", filter: { status: "gone" } }, /^filter.status /],
  ])("returns 400 for a request %s", async (_, body, sentence) => {
    const reply = await bulk(body);
    expect([reply.status, reply.body.code]).toEqual([400, "invalid-request"]);
    expect(reply.body.detail).toMatch(sentence);
  });
});

describe("GET /api/v1/tasks", () => {
  interface Page {
    readonly items: readonly { readonly task_id: string; readonly status: string }[];
    readonly next_cursor?: string;
  }
  const list = async (query: string): Promise<Page> =>
    (await cluster.json<Page>(`/api/v1/tasks?${query}`)).body;

  test("filters by one or several statuses, circuit, worker, tag and time", async () => {
    const tags = ["listed"];
    const waiting = await submitTask(cluster, { tags, priority: -9 });
    const givenUp = await failed({ tags });
    const cancelled = await submitTask(cluster, { tags });
    await cancel(cancelled);
    const ids = async (query: string) =>
      (await list(`tag=listed&${query}`)).items.map(({ task_id }) => task_id);
    expect(await ids("")).toEqual([cancelled, givenUp, waiting]);
    expect(await ids("status=pending")).toEqual([waiting]);
    expect(await ids("status=failed,cancelled")).toEqual([cancelled, givenUp]);
    expect(await ids("worker_id=prover")).toEqual([givenUp]);
    expect(await ids("circuit=merkle&status=pending")).toEqual([waiting]);
    expect(await ids("circuit=other")).toEqual([]);
    const { created_at } = await taskOf(cluster, cancelled);
    expect(await ids(`created_before=${created_at}`)).toEqual([givenUp, waiting]);
    const first = await taskOf(cluster, waiting);
    expect(await ids(`created_after=${first.created_at}`)).toEqual([cancelled, givenUp]);
    expect((await cluster.json("/api/v1/tasks?created_before=yesterday")).status).toBe(400);
    expect((await cluster.json("/api/v1/tasks?status=pending,gone")).status).toBe(400);
  });

  test("paginates without repeating or skipping tasks while new ones arrive", async () => {
    const tags = ["paged"];
    const all = [];
    for (let at = 0; at < 5; at++) all.unshift(await submitTask(cluster, { tags }));
    const seen: string[] = [];
    let cursor = "";
    for (;;) {
      const page = await list(`tag=paged&limit=2${cursor}`);
      seen.push(...page.items.map(({ task_id }) => task_id));
      if (page.next_cursor === undefined) break;
      await submitTask(cluster, { tags });
      cursor = `&cursor=${page.next_cursor}`;
    }
    expect(seen).toEqual(all);
  });

  test("omits inputs, blindings and proofs", async () => {
    await submitTask(cluster);
    const { text } = await cluster.json("/api/v1/tasks?limit=500");
    expect(text).not.toMatch(/"(leaves|input|blinding|content_hash|lease_id|proof)"/);
  });
});

test("RETENTION_MS: only finished tasks are deleted, even when there are no other writes", async () => {
  const short = await startCluster({ variables: { REPLICAS: "1", RETENTION_MS: "1000" } });
  try {
    await ready(short);
    const leaves = ["0f"];
    const first = await short.post("/api/v1/tasks/merkle", { leaves });
    const path = `/api/v1/tasks/${String(first.body.task_id)}`;
    const open = await submitTask(short);
    expect((await short.post(`${path}/cancel`, "")).body.status).toBe("cancelled");
    await eventually(
      "it is forgotten",
      async () => (await short.json(`${path}?consistency=stale`)).status === 404,
      50_000,
    );
    expect((await short.json(`/api/v1/tasks/${open}`)).status).toBe(200);
  } finally {
    await short.stop();
  }
});
