/**
 * HTTP contract tests for the routes that provers use, on real workerd. They submit empty proofs for the noop
 * circuit. task-to-proof.test.ts and forgeries.test.ts cover real and forged proofs, and
 * worker-liveness.test.ts covers missed heartbeats.
 */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { circuitsOf } from "../../src/proofs/built-in/index.ts";
import {
  allHealthy,
  type Cluster,
  eventually,
  logTime,
  ready,
  slowestClock,
  startCluster,
} from "./harness.ts";
import { expectEarlyResponse } from "./long-polls.ts";
import { attemptsOf, submitTask, TestProver, taskOf } from "./provers.ts";

let cluster: Cluster;
let registered: TestProver[] = [];
/** Long enough that no worker is declared dead, even on a slow machine. */
const LEASE_MS = 120_000;
const NOOP = { name: "noop", vk_hash: circuitsOf({ bench: true }).get("noop")?.vk_hash ?? "" };
beforeAll(async () => {
  cluster = await startCluster({ variables: { BENCH: "on", LEASE_MS: String(LEASE_MS) } });
  await ready(cluster);
});
/** Each test begins without workers and without waiting tasks. */
afterEach(async () => {
  for (const worker of registered) await worker.remove();
  registered = [];
  const filter = { status: ["scheduled", "pending", "assigned", "in_progress"] };
  const { status, text } = await cluster.post("/api/v1/tasks/bulk", { action: "cancel", filter });
  if (status !== 200) throw new Error(text);
});
afterAll(() => cluster.stop());

async function worker(id: string, slots = 1): Promise<TestProver> {
  const made = new TestProver(cluster, id, slots);
  registered.push(made);
  const { status, text } = await made.register();
  if (status !== 201) throw new Error(`not registered: ${status} ${text}`);
  return made;
}

async function submit(count: number): Promise<readonly string[]> {
  return Promise.all(Array.from({ length: count }, () => submitTask(cluster)));
}

/** Makes a few round trips, to give earlier requests time to reach the cluster. */
async function roundTrips(): Promise<void> {
  for (let trip = 0; trip < 5; trip++) await cluster.json("/api/v1/workers");
}

const idsOf = (leases: readonly { readonly lease_id: string }[] | undefined) =>
  (leases ?? []).map(({ lease_id }) => lease_id).sort();

describe("POST /api/v1/workers", () => {
  test("returns 201 on the first registration and 200 afterward", async () => {
    const first = await worker("w");
    const again = await first.register();
    expect([again.status, again.body.leases]).toEqual([200, []]);
    expect((await cluster.json("/api/v1/workers/w")).body).toMatchObject({
      worker_id: "w",
      state: "active",
      draining: false,
      max_concurrent_tasks: 1,
      circuits: ["merkle"],
      leases: [],
    });
  });

  test("accepts a worker whose key hash differs from the cluster's, but assigns it no tasks", async () => {
    await submit(1);
    const stranger = await worker("stranger");
    const circuits = [{ name: "merkle", vk_hash: "00".repeat(32) }];
    expect((await stranger.register({ circuits })).body.circuits).toEqual([]);
    expect((await stranger.pull()).status).toBe(204);
    expect((await stranger.register()).body.circuits).toEqual(["merkle"]);
    expect((await stranger.pull()).status).toBe(200);
  });

  test.each<[string, object]>([
    ["worker_id", { worker_id: "" }],
    ["worker_id", { worker_id: "a b" }],
    ["boot_id", { boot_id: 1 }],
    ["max_concurrent_tasks", { max_concurrent_tasks: 0 }],
    ["max_concurrent_tasks", { max_concurrent_tasks: 1.5 }],
    ["circuits", { circuits: "merkle" }],
    ["circuits[0].vk_hash", { circuits: [{ name: "merkle" }] }],
    ["labels.a", { labels: { a: 1 } }],
  ])("returns 400 and identifies an invalid %s", async (field, wrong) => {
    const reply = await new TestProver(cluster, "wrong").register(wrong);
    expect(reply.status).toBe(400);
    expect(reply.body.detail).toContain(`${field} `);
  });

  test("marks the old process's leases as lost when a new process registers", async () => {
    const [taskId = ""] = await submit(1);
    const prover = await worker("w");
    const { lease_id } = await prover.takeOne();
    const old = new TestProver(cluster, "w");
    prover.boot_id = "boot-2";
    const { status, body } = await prover.register();
    expect([status, body.leases]).toEqual([200, []]);
    expect(await taskOf(cluster, taskId)).toMatchObject({ status: "pending", attempts_spent: 0, losses: 1 });
    expect(await attemptsOf(cluster, taskId)).toMatchObject([{ outcome: "worker-lost" }]);

    for (const late of [await old.pull(), await old.heartbeat([lease_id])]) {
      expect([late.status, late.body.code]).toEqual([409, "boot-superseded"]);
    }
    expect((await prover.takeOne()).task_id).toBe(taskId);
  });
});

describe("POST /api/v1/workers/{id}/pull", () => {
  test("returns an empty 204 if there is no work", async () => {
    const { status, text } = await (await worker("w")).pull();
    expect([status, text]).toEqual([204, ""]);
  });

  test("waits for a task that is submitted later", async () => {
    const prover = await worker("w");
    await expectEarlyResponse(cluster, async () => {
      const pulled = prover.pull(1, 20);
      await roundTrips();
      const [taskId] = await submit(1);
      expect((await pulled).body.leases).toMatchObject([{ task_id: taskId }]);
    });
  });

  test("returns 204 after the full wait if no task arrives", async () => {
    const began = await slowestClock(cluster);
    const { status } = await (await worker("w")).pull(1, 0.4);
    expect(status).toBe(204);
    // The response may arrive up to 10% early, because a replica's clock runs 10% fast while it catches up
    // after a stall.
    expect(Date.now() - began).toBeGreaterThanOrEqual(0.9 * 400);
  });

  test("returns the same leases again if the response was lost", async () => {
    await submit(3);
    const prover = await worker("w", 2);
    const lost = await prover.take(2);
    expect(lost).toHaveLength(2);
    const again = await prover.take(2);
    expect(idsOf(again)).toEqual(idsOf(lost));
    expect(again.map(({ input }) => input.blinding).sort()).toEqual(
      lost.map(({ input }) => input.blinding).sort(),
    );
    expect(idsOf((await prover.register()).body.leases)).toEqual(idsOf(lost));
    expect((await prover.view()).body.leases).toHaveLength(2);

    // The first heartbeat confirms that the prover received the leases, so a pull no longer resends them.
    expect((await prover.heartbeat(idsOf(lost))).body.missing).toEqual([]);
    await eventually("both are in progress", async () => {
      const tasks = await Promise.all(lost.map(({ task_id }) => taskOf(cluster, task_id)));
      return tasks.every(({ status }) => status === "in_progress");
    });
    expect((await prover.pull(2)).status).toBe(204);
  });

  test("includes the current expiry time when it resends a lease", async () => {
    await submit(1);
    const prover = await worker("w");
    const granted = await prover.takeOne();
    await roundTrips();
    const again = await prover.takeOne();
    expect([again.lease_id, again.expires_at]).toEqual([granted.lease_id, granted.expires_at]);
    expect((await prover.register()).body.leases).toMatchObject([{ expires_at: granted.expires_at }]);
    const { body } = await prover.heartbeat([granted.lease_id]);
    const extended = body.leases?.[0]?.expires_at ?? "";
    expect(Date.parse(extended)).toBeGreaterThan(Date.parse(granted.expires_at));
    expect((await prover.register()).body.leases).toMatchObject([{ expires_at: extended }]);
  });

  test("doesn't take a task if the client disconnected while waiting", async () => {
    const prover = await worker("w");
    const gone = new AbortController();
    const abandoned = prover.pull(1, 20, { signal: gone.signal });
    await roundTrips();
    gone.abort();
    await expect(abandoned).rejects.toThrow();
    const [taskId] = await submit(1);
    expect((await prover.pull(1, 5)).body.leases).toMatchObject([{ task_id: taskId }]);
  });

  test("never grants more leases than there are free slots, even with concurrent pulls", async () => {
    const tasks = await submit(30);
    const provers = await Promise.all([worker("a", 4), worker("b", 3), worker("c", 1)]);
    const pulls = provers.flatMap((prover) =>
      Array.from({ length: 8 }, async () => ({ prover, reply: await prover.pull(3) })),
    );
    const holders = new Map<string, string>();
    const granted = new Set<string>();
    for (const { prover, reply } of await Promise.all(pulls)) {
      expect([200, 204]).toContain(reply.status);
      for (const { lease_id, task_id } of reply.body?.leases ?? []) {
        expect(holders.get(lease_id) ?? prover.worker_id).toBe(prover.worker_id);
        holders.set(lease_id, prover.worker_id);
        granted.add(task_id);
      }
    }
    for (const prover of provers) {
      const held = [...holders.values()].filter((holder) => holder === prover.worker_id);
      expect(held).toHaveLength(prover.slots);
      expect((await prover.view()).body.leases).toHaveLength(prover.slots);
    }
    expect(granted.size).toBe(8);
    const assigned = await cluster.json<{ items: unknown[] }>("/api/v1/tasks?status=assigned");
    expect(assigned.body.items).toHaveLength(8);
    const { body: health } = await cluster.json("/health");
    expect(health.capacity).toEqual({ total: 8, used: 8, available: 0 });
    expect(tasks).toHaveLength(30);
  });

  test("grants tasks by priority, and in order of submission at equal priority", async () => {
    const low = await submitTask(cluster, { priority: -1 });
    const first = await submitTask(cluster);
    const second = await submitTask(cluster);
    const high = await submitTask(cluster, { priority: 7 });
    const leases = await (await worker("w", 4)).take(4);
    expect(leases.map(({ task_id }) => task_id)).toEqual([high, first, second, low]);
  });

  test("returns 404 to an unknown worker and tells it to register", async () => {
    const unknown = new TestProver(cluster, "unknown");
    for (const reply of [await unknown.pull(), await unknown.heartbeat(), await unknown.drain()]) {
      expect([reply.status, reply.body.code]).toEqual([404, "worker-unknown"]);
      expect(reply.body.detail).toContain("register");
    }
    expect(await unknown.remove()).toBe(404);
  });
});

describe("POST /api/v1/workers/{id}/heartbeat", () => {
  test("returns a directive for each lease, and lists the leases that the worker omitted", async () => {
    await submit(2);
    const prover = await worker("w", 2);
    const [kept = "", omitted = ""] = idsOf(await prover.take(2));
    const before = await slowestClock(cluster);
    const { body } = await prover.heartbeat([kept, "never.granted.1"]);
    expect(body.leases).toEqual([
      { lease_id: kept, directive: "continue", expires_at: expect.any(String) },
      { lease_id: "never.granted.1", directive: "lost" },
    ]);
    expect(body.missing).toEqual([omitted]);
    expect(Date.parse(body.leases?.[0]?.expires_at ?? "")).toBeGreaterThanOrEqual(before + 2 * LEASE_MS);
  });

  test("the task shows the reported progress until its lease ends", async () => {
    const [taskId = ""] = await submit(1);
    const prover = await worker("w");
    const { lease_id } = await prover.takeOne();
    const beat = (progress: unknown) =>
      cluster.post("/api/v1/workers/w/heartbeat", { boot_id: "boot-1", leases: [{ lease_id, progress }] });
    for (const progress of [0.25, 0.5]) {
      expect((await beat(progress)).status).toBe(200);
      await eventually("it is shown", async () => (await taskOf(cluster, taskId)).progress === progress);
    }
    await prover.release(lease_id);
    expect(await taskOf(cluster, taskId)).not.toHaveProperty("progress");
  });

  test("reports a lease as lost if it has ended or belongs to another worker", async () => {
    await submit(1);
    const [first, second] = [await worker("first"), await worker("second")];
    const { lease_id } = await first.takeOne();
    await first.release(lease_id);
    const { lease_id: taken } = await second.takeOne();
    const { body } = await first.heartbeat([lease_id, taken]);
    expect(body.leases).toEqual([
      { lease_id, directive: "lost" },
      { lease_id: taken, directive: "lost" },
    ]);
  });
});

describe("POST /api/v1/leases/{id}/fail and …/release", () => {
  test("a retryable failure counts as an attempt and delays the task", async () => {
    const [taskId = ""] = await submit(1);
    const prover = await worker("w");
    const { lease_id } = await prover.takeOne();
    const { status, body } = await prover.fail(lease_id);
    expect([status, body.status]).toEqual([200, "pending"]);
    const task = await taskOf(cluster, taskId);
    expect(task).toMatchObject({ attempts_spent: 1, losses: 0, error: "test-failure: on purpose" });
    expect(Date.parse(task.not_before ?? "")).toBeGreaterThan(Date.parse(task.created_at));
    expect(await attemptsOf(cluster, taskId)).toMatchObject([{ outcome: "failed" }]);
    expect((await prover.fail(lease_id)).body.status).toBe("pending");
    expect((await taskOf(cluster, taskId)).attempts_spent).toBe(1);
    // A single long poll receives the task, but not until its backoff has elapsed.
    const retried = await prover.pull(1, 20);
    expect(retried.body.leases).toMatchObject([{ task_id: taskId, attempt: 2 }]);
    expect(await logTime(cluster)).toBeGreaterThanOrEqual(Date.parse(task.not_before ?? ""));
  });

  test("a non-retryable failure fails the task, and the same input can be resubmitted", async () => {
    const leaves = ["dead", "beef"];
    const taskId = await submitTask(cluster, { leaves });
    const prover = await worker("w");
    const { lease_id } = await prover.takeOne();
    expect((await prover.fail(lease_id, { retryable: false })).body.status).toBe("failed");
    const task = await taskOf(cluster, taskId);
    expect(task).toMatchObject({ status: "failed", error: "test-failure: on purpose" });
    expect(task).toHaveProperty("completed_at");
    expect((await prover.complete(lease_id, { proof: {}, public_inputs: [] })).body.code).toBe(
      "lease-superseded",
    );
    const anew = await cluster.post("/api/v1/tasks/merkle", { leaves });
    expect(anew.status).toBe(202);
    expect(anew.body.task_id).not.toBe(taskId);
  });

  test("releasing a lease requeues the task immediately without counting an attempt", async () => {
    const [taskId = ""] = await submit(1);
    const prover = await worker("w");
    const { lease_id } = await prover.takeOne();
    expect((await prover.release(lease_id)).body).toMatchObject({ task_id: taskId, status: "pending" });
    expect((await prover.release(lease_id)).status).toBe(200);
    expect(await taskOf(cluster, taskId)).toMatchObject({ attempts_spent: 0, losses: 0 });
    expect(await prover.takeOne()).toMatchObject({ task_id: taskId, attempt: 2 });
  });

  test("removing a worker requeues its task and unregisters the worker", async () => {
    const [taskId = ""] = await submit(1);
    const prover = await worker("w");
    const { lease_id } = await prover.takeOne();
    expect(await prover.remove()).toBe(204);
    expect(await taskOf(cluster, taskId)).toMatchObject({ status: "pending", attempts_spent: 0, losses: 0 });
    expect((await prover.heartbeat([lease_id])).body.code).toBe("worker-unknown");
    expect((await prover.view()).status).toBe(404);
    expect(await prover.remove()).toBe(404);
  });

  test("retries prefer a different worker, and the task fails after its last attempt", async () => {
    const taskId = await submitTask(cluster, { max_attempts: 2 });
    const [first, second] = [await worker("first"), await worker("second")];
    await first.fail((await first.takeOne()).lease_id);
    const lease = await second.pull(1, 20);
    expect(lease.body.leases).toMatchObject([{ task_id: taskId, attempt: 2 }]);
    expect((await first.pull()).status).toBe(204);
    await second.fail(lease.body.leases?.[0]?.lease_id ?? "");
    expect(await taskOf(cluster, taskId)).toMatchObject({ status: "failed", attempts_spent: 2 });
  });
});

describe("POST /api/v1/workers/{id}/drain", () => {
  test("a draining worker keeps its leases, but receives no new ones until it restarts", async () => {
    await submit(3);
    const prover = await worker("w", 2);
    const { lease_id, task_id } = await prover.takeOne();
    expect((await prover.drain()).body.draining).toBe(true);
    expect((await prover.pull(2)).status).toBe(204);
    expect((await prover.view()).body).toMatchObject({ draining: true, leases: [`${task_id}.1`] });
    expect((await prover.heartbeat([lease_id])).body.leases).toMatchObject([{ directive: "continue" }]);
    expect((await cluster.json("/health")).body.capacity).toEqual({ total: 1, used: 1, available: 0 });
    await prover.release(lease_id);
    await prover.register();
    expect((await prover.pull()).status).toBe(204);
    prover.boot_id = "boot-2";
    await prover.register();
    expect((await prover.pull(2)).body.leases).toHaveLength(2);
  });
});

describe("POST /api/v1/leases/{id}/complete, in order of precedence", () => {
  let contents = 0;

  /** Submits a noop task, which accepts only the empty proof. */
  async function noop(options: object = {}): Promise<string> {
    const { status, body, text } = await cluster.post("/api/v1/tasks/noop", {
      data: `complete ${++contents}`,
      ...options,
    });
    if (status !== 202) throw new Error(text);
    return String(body.task_id);
  }

  async function prover(id: string, slots = 1): Promise<TestProver> {
    const made = await worker(id, slots);
    await made.register({ circuits: [NOOP] });
    return made;
  }

  const valid = ({ public_inputs }: { readonly public_inputs: readonly (string | null)[] }) => ({
    proof: {},
    public_inputs,
  });
  const wrong = { proof: { pi_a: [] }, public_inputs: ["1"] };

  test("1: returns 404 for an unknown lease and 409 for another worker's lease, and changes nothing", async () => {
    const taskId = await noop();
    const [holder, other] = [await prover("holder"), await prover("other")];
    const lease = await holder.takeOne();
    for (const unknown of [`${taskId}.2.0123456789abcdef`, `${taskId}.1`, "nonsense", "%00"]) {
      const { status, body } = await holder.complete(unknown, valid(lease));
      expect([status, body.code]).toEqual([404, "lease-unknown"]);
    }
    for (const proof of [valid(lease), wrong]) {
      const { status, body } = await other.complete(lease.lease_id, proof);
      expect([status, body.code]).toEqual([409, "lease-superseded"]);
    }
    expect(await taskOf(cluster, taskId)).toMatchObject({
      status: "assigned",
      attempts_spent: 0,
      worker_id: "holder",
    });
    expect((await holder.complete(lease.lease_id, valid(lease))).body).toEqual({
      status: "completed",
      task_id: taskId,
      leases: [],
      request_id: expect.any(String),
    });
  });

  test("2: after a lease has completed its task, resending the proof succeeds and a different proof returns 409", async () => {
    const taskId = await noop();
    const holder = await prover("holder");
    const lease = await holder.takeOne();
    await holder.complete(lease.lease_id, valid(lease));
    const before = await taskOf(cluster, taskId);
    const again = await holder.complete(lease.lease_id, valid(lease));
    expect([again.status, again.body]).toMatchObject([
      200,
      { status: "completed", task_id: taskId, duplicate: true },
    ]);
    const other = await holder.complete(lease.lease_id, wrong);
    expect([other.status, other.body.code]).toEqual([409, "proof-mismatch"]);
    const { request_id: _, ...after } = await taskOf(cluster, taskId);
    expect(before).toMatchObject(after);
  });

  test("3: returns 409 if the task was canceled, expired or completed under another lease", async () => {
    const [first, second] = [await prover("first", 4), await prover("second", 4)];
    const tasks = {
      byOtherLease: await noop(),
      cancelled: await noop(),
      // Leave enough time to lease the task before its deadline, even on a busy machine.
      expired: await noop({ deadline: new Date(Date.now() + 4_000).toISOString() }),
    };
    const leases = await first.take(3);
    const leaseOf = (taskId: string) => {
      const lease = leases.find((one) => one.task_id === taskId);
      if (lease === undefined) throw new Error(`${taskId} was not granted`);
      return lease;
    };
    await first.release(leaseOf(tasks.byOtherLease).lease_id);
    const taken = await second.takeOne();
    await second.complete(taken.lease_id, valid(taken));
    await cluster.post(`/api/v1/tasks/${tasks.cancelled}/cancel`, "");
    // Use a long timeout. Deadlines are checked against log entry timestamps, which lag behind real time
    // after the machine has been suspended.
    await eventually(
      "its time is over",
      async () => (await taskOf(cluster, tasks.expired)).status === "expired",
      50_000,
    );
    for (const [outcome, taskId] of Object.entries(tasks)) {
      const before = await taskOf(cluster, taskId);
      expect(before.status).toBe(outcome === "byOtherLease" ? "completed" : outcome);
      for (const proof of [valid(leaseOf(taskId)), wrong]) {
        const { status, body } = await first.complete(leaseOf(taskId).lease_id, proof);
        expect([status, body.code]).toEqual([409, "lease-superseded"]);
      }
      const { request_id: _, ...after } = await taskOf(cluster, taskId);
      expect(before).toMatchObject(after);
    }
  });

  test("4: an invalid proof counts as an attempt (422) only under the current lease, and otherwise returns 409", async () => {
    const taskId = await noop({ max_attempts: 2 });
    const holder = await prover("holder");
    const old = await holder.takeOne();
    await holder.release(old.lease_id);
    const late = await holder.complete(old.lease_id, wrong);
    expect([late.status, late.body.code]).toEqual([409, "lease-superseded"]);
    expect(await taskOf(cluster, taskId)).toMatchObject({ status: "pending", attempts_spent: 0 });
    const current = await holder.takeOne();
    const { status, body } = await holder.complete(current.lease_id, wrong);
    expect([status, body.code]).toEqual([422, "proof-invalid"]);
    expect(await taskOf(cluster, taskId)).toMatchObject({ status: "pending", attempts_spent: 1 });
    expect(await attemptsOf(cluster, taskId)).toMatchObject([
      { outcome: "released" },
      { outcome: "proof-invalid" },
    ]);
  });

  test("5: a valid proof under an old lease completes an unfinished task, and the current worker is told to stop", async () => {
    const taskId = await noop();
    const [late, holder] = [await prover("late"), await prover("holder")];
    const old = await late.takeOne();
    await late.release(old.lease_id);
    const { lease_id } = await holder.takeOne();
    const { status, body } = await late.complete(old.lease_id, valid(old));
    expect([status, body]).toMatchObject([
      200,
      { status: "completed", task_id: taskId, accepted_late: true },
    ]);
    expect((await holder.heartbeat([lease_id])).body.leases).toEqual([{ lease_id, directive: "cancel" }]);
    expect(await taskOf(cluster, taskId)).toMatchObject({ status: "completed", worker_id: "late" });
  });

  test("the `next` field grants new leases for the free slots, but only if the boot ID is current", async () => {
    for (let task = 0; task < 4; task++) await noop();
    const holder = await prover("holder", 2);
    const [first, second] = await holder.take(2);
    if (first === undefined || second === undefined) throw new Error("two were granted");
    const brought = await holder.complete(first.lease_id, valid(first), {
      next: { max: 5, boot_id: "boot-1" },
    });
    expect(brought.body.leases?.map(({ attempt }) => attempt)).toEqual([1, 1]);
    expect(brought.body.leases?.map(({ task_id }) => task_id)).toContain(second.task_id);
    const stranger = await holder.complete(second.lease_id, valid(second), {
      next: { max: 5, boot_id: "boot-0" },
    });
    expect([stranger.status, stranger.body.leases]).toEqual([200, []]);
  });
});

describe("GET /api/v1/workers[/{id}]", () => {
  interface Page {
    readonly items: readonly { readonly worker_id: string }[];
    readonly next_cursor?: string;
  }

  test("lists workers by name, with pagination", async () => {
    for (const id of ["c", "a", "b"]) await worker(id);
    const first = (await cluster.json<Page>("/api/v1/workers?limit=2")).body;
    expect(first.items.map(({ worker_id }) => worker_id)).toEqual(["a", "b"]);
    const rest = (await cluster.json<Page>(`/api/v1/workers?limit=2&cursor=${first.next_cursor}`)).body;
    expect([rest.items.map(({ worker_id }) => worker_id), rest.next_cursor]).toEqual([["c"], undefined]);
  });

  test("shows labels and leases, but neither the secret lease ids nor the boot id", async () => {
    const [taskId] = await submit(1);
    const holder = await worker("holder");
    await holder.register({ labels: { zone: "north" } });
    const { lease_id } = await holder.takeOne();
    const { status, text, body } = await cluster.json("/api/v1/workers/holder");
    expect([status, body]).toMatchObject([200, { labels: { zone: "north" }, leases: [`${taskId}.1`] }]);
    expect(text).not.toContain(lease_id);
    expect(text).not.toContain("boot-1");
  });

  test("returns 404 for an unknown worker and 400 for an invalid name", async () => {
    expect((await cluster.json("/api/v1/workers/unknown")).body.code).toBe("worker-unknown");
    expect((await cluster.json("/api/v1/workers/no%20body")).status).toBe(400);
  });
});

test("every replica shows the same workers, and a prover can use any replica", async () => {
  const [taskId] = await submit(1);
  const made = await worker("w", 3);
  for (const name of cluster.names) {
    const path = `/replicas/${name}/api/v1/workers/w`;
    expect((await cluster.json(path)).body).toMatchObject({ worker_id: "w", max_concurrent_tasks: 3 });
    const beaten = await cluster.post(`${path}/heartbeat`, { boot_id: made.boot_id, leases: [] });
    expect(beaten.status).toBe(200);
  }
  const pulled = await cluster.post("/replicas/coordinator-3/api/v1/workers/w/pull", { boot_id: "boot-1" });
  expect(pulled.body.leases).toMatchObject([{ task_id: taskId }]);
  await allHealthy(cluster);
});
