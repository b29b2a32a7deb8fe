/** Tests the messages to the `FINISHED` Queue, on real replicas in virtual time. */
import { afterEach, expect, test } from "vitest";
import type { FinishedMessage } from "../../src/api/finished-message.ts";
import type { SubmitTask } from "../../src/state-machine/commands.ts";
import { taskOf } from "../state-machine/machine.ts";
import { Group, NAMES } from "./harness.ts";

const MINUTE = 60_000;
const WORKER = { worker_id: "w", boot_id: "b", max_concurrent_tasks: 9, circuits: ["merkle"], labels: {} };

/** Enforces Cloudflare's limits on a batch, and records the messages that it accepts. */
class Queue {
  readonly received: FinishedMessage[] = [];
  state: "up" | "down" | "hanging" = "up";
  calls = 0;

  get ids(): readonly string[] {
    return this.received.map(({ task_id }) => task_id);
  }

  async sendBatch(messages: readonly { readonly body: FinishedMessage }[]): Promise<void> {
    this.calls++;
    await new Promise((resolve) => this.state === "hanging" || setTimeout(resolve, 20));
    const texts = messages.map(({ body }) => JSON.stringify(body));
    const bytes = texts.reduce((sum, text) => sum + Buffer.byteLength(text) + 100, 0);
    if (messages.length === 0 || messages.length > 100 || bytes > 256_000) throw new Error("invalid batch");
    if (this.state === "down") throw new Error("Queue does not exist");
    this.received.push(...texts.map((text) => JSON.parse(text)));
  }
}

let group: Group;
let queue: Queue;
afterEach(() => group.release());

async function start(variables: Readonly<Record<string, string>> = {}): Promise<void> {
  queue = new Queue();
  group = await Group.founded({ variables: { FINISHED: queue as never, ...variables } });
}

const submit = (taskId: string, fields: Partial<SubmitTask["task"]> = {}) =>
  group.apply({ type: "submit-task", task: taskOf({ task_id: taskId, ...fields }) });
const cancel = (taskId: string) => group.apply({ type: "cancel-task", task_id: taskId });

async function cancelNew(taskId: string): Promise<void> {
  await submit(taskId);
  await cancel(taskId);
}

async function cancelMany(
  count: number,
  fields: Partial<SubmitTask["task"]> = {},
): Promise<readonly string[]> {
  const ids = Array.from({ length: count }, (_, at) => `t${at}`);
  for (const id of ids) await submit(id, fields);
  await group.apply({ type: "change-tasks", action: "cancel", task_ids: ids });
  return ids;
}

async function lease(): Promise<string> {
  await group.apply({ type: "register-worker", worker: WORKER });
  const { outcome } = await group.apply({
    type: "grant-leases",
    worker_id: "w",
    boot_id: "b",
    max: 1,
    nonce: "",
  });
  return (outcome.type === "granted" && outcome.leases[0]?.lease_id) || "";
}

async function fail(): Promise<void> {
  const error = { error_code: "invalid-input", message: "SECRET is too large", retryable: false };
  await group.apply({ type: "fail-lease", lease_id: await lease(), worker_id: "w", ...error });
}

const observe = async <Result>(what: string) =>
  (await group.time.outcome(group.call<{ result: Result }>(group.leader, "/observe", { what }))).result;
const warnings = async () => (await observe<{ warnings: string[] }>("cluster")).warnings.join("\n");
const stalledTasks = async () =>
  Number(/troika_finished_queue_stalled_tasks (\d+)/.exec(JSON.stringify(await observe("metrics")))?.[1]);

test("a message has only the documented fields, however its task finished", async () => {
  await start();
  const input = { secret: "SECRET" };
  const task = taskOf({ task_id: "proved", input, tags: ["x", "y"] });
  await group.apply({ type: "submit-task", task, name: "a.json" });
  const result = { proof: { secret: "SECRET" }, proof_digest: "digest" };
  await group.apply({ type: "complete-lease", lease_id: await lease(), worker_id: "w", ...result });
  const owned = { type: "submit-task", task: taskOf({ task_id: "failed", input }), by: { owner: "ann" } };
  await group.time.outcome(group.propose(owned));
  await group.time.outcome(
    group.propose({ ...owned, task: taskOf({ task_id: "child", after: { p: "failed" } }) }),
  );
  await fail();
  await cancelNew("canceled");
  await submit("late", { deadline: group.time.now + 10 * MINUTE, circuit: "range" });
  await group.time.pass(11 * MINUTE);
  const common = { circuit: "merkle", completed_at: expect.stringMatching(/^\d{4}-.*Z$/) };
  expect(queue.received).toEqual([
    { ...common, task_id: "proved", status: "completed", name: "a.json", tags: ["x", "y"] },
    { ...common, task_id: "failed", status: "failed", owner: "ann", error_code: "invalid-input" },
    { ...common, task_id: "child", status: "failed", owner: "ann", error_code: "parent-failed" },
    { ...common, task_id: "canceled", status: "cancelled" },
    { ...common, task_id: "late", status: "expired", circuit: "range", error_code: "expired" },
  ]);
});

test("a bulk cancellation with the longest tags is split into batches that Cloudflare accepts", async () => {
  await start();
  const tags = Array.from({ length: 16 }, (_, at) => `${at}`.padEnd(64, "\u0001"));
  const ids = await cancelMany(150, { tags });
  await group.time.pass(10_000);
  expect(queue.ids).toEqual(ids);
});

test.each(["down", "hanging"] as const)(
  "a Queue that is %s is reported, and loses nothing",
  async (state) => {
    await start();
    queue.state = state;
    const ids = await cancelMany(120);
    await group.time.pass(3_000);
    expect([await warnings(), await stalledTasks()]).toEqual(["", 0]);
    await group.time.pass(10 * MINUTE);
    expect(queue.calls).toBeLessThan(20);
    expect(await warnings()).toMatch(/FINISHED Queue keeps failing \((Queue does not exist|no response)/);
    expect(await stalledTasks()).toBe(120);

    queue.state = "up";
    await group.time.pass(2 * MINUTE);
    expect(queue.ids).toEqual(ids);
    expect([await warnings(), await stalledTasks()]).toEqual(["", 0]);
  },
);

test("a new leader sends what the old one couldn't", async () => {
  await start();
  queue.state = "hanging";
  await cancelNew("one");
  await group.time.pass(100);
  await group.fault(group.leader, "isolate");
  queue.state = "up";
  await group.time.pass(3_000);
  expect(queue.ids).toEqual(["one"]);
});

test("a leadership transfer that can't finish doesn't flood the Queue with one batch", async () => {
  await start({ PROFILE: "geo" });
  await cancelNew("first");
  await group.time.pass(100);
  await cancelNew("second");
  await group.time.pass(700);
  group.platform.fate = (call) => (call.carries("timeout-now") ? "lost" : "arrives");
  void group.call(group.leader, "/membership", { change: "transfer" });
  await group.time.pass(10_000);
  expect(queue.ids.length).toBeGreaterThan(2);
  expect(queue.ids.length).toBeLessThan(7);
});

test.each([
  ["has finished", () => cancelNew("one")],
  ["expires later", () => submit("one", { deadline: group.time.now + MINUTE })],
])("if all replicas restart, a task that %s is announced without any request", async (_, act) => {
  await start();
  queue.state = "hanging";
  await act();
  await group.time.pass(100);
  group.platform.kill();
  queue.state = "up";
  await group.time.pass(3 * MINUTE);
  expect(queue.ids).toEqual(["one"]);
});

test("an ending that a retry has replaced is skipped, and a deleted task has only the required fields", async () => {
  await start();
  queue.state = "down";
  await cancelNew("retried");
  await group.apply({ type: "retry-task", task_id: "retried" });
  await cancelNew("deleted");
  await group.apply({ type: "delete-task", task_id: "deleted" });
  await group.time.pass(100);
  queue.state = "up";
  await group.time.pass(MINUTE);
  expect(queue.received).toEqual([
    { task_id: "deleted", status: "cancelled", completed_at: expect.any(String) },
  ]);
  await cancel("retried");
  await group.time.pass(2_000);
  expect(queue.ids).toEqual(["deleted", "retried"]);
});

test("an outage that outlasts the retention is logged, and doesn't block later messages", async () => {
  await start({ RETENTION_MS: "60000" });
  queue.state = "down";
  await cancelNew("lost");
  await group.time.pass(5 * MINUTE);
  queue.state = "up";
  await cancelNew("later");
  await group.time.pass(2_000);
  expect(queue.ids).toEqual(["later"]);
  expect(group.logs.filter((line) => /end of their retention.* tasks=1$/.test(line))).toHaveLength(1);
});

test("an import announces its finished tasks once it is complete, and doesn't log their failures again", async () => {
  await start();
  const progress = { status: "failed", attempts_spent: 0, losses: 0, grants: 0, attempts: [] };
  const times = { created_at: group.time.now - 2 * MINUTE, completed_at: group.time.now - MINUTE };
  const record = { ...taskOf({ task_id: "old" }), ...progress, ...times, v: 1, sequence: 1 };
  const header = { type: "export", v: 1, export_id: "x", cluster_id: "c", applied_index: 9, applied_time: 5 };
  const line = (number: number, item: object) =>
    group.time.outcome(group.propose({ type: "import-line", export_id: "x", line: number, item }));
  await line(1, { ...header, events_forgotten: 0 });
  await line(2, { type: "task", record });
  await group.time.pass(MINUTE);
  expect(queue.ids).toEqual([]);
  await line(3, { type: "end", lines: 3 });
  await group.time.pass(1_000);
  expect(queue.ids).toEqual(["old"]);
  expect(group.logs.join()).not.toContain("task failed");
});

test("the cluster sleeps once everything has been sent", async () => {
  await start();
  await cancelMany(3);
  await group.time.pass(MINUTE);
  const { length } = group.platform.invocations;
  await group.time.pass(60 * MINUTE);
  expect([queue.calls, group.platform.invocations.length]).toEqual([1, length]);
});

test("without the binding, the cluster writes no additional entry, position or alarm", async () => {
  const commands: string[] = [];
  group = await Group.founded({
    applied: (entry) => entry.type === "command" && commands.push(entry.command.type),
  });
  await cancelNew("one");
  await group.time.pass(2_000);
  const { disk } = group.platform.instance(group.leader);
  expect(disk.alarm).toBeUndefined();
  await group.time.outcome(group.call(group.leader, "/checkpoint", {}));
  await group.time.pass(MINUTE);
  expect(new Set(commands)).toEqual(new Set(["submit-task", "cancel-task"]));
  const count = (text: string) => disk.exec("SELECT 1 FROM live_0 WHERE instr(body, ?)", [text]).rows.length;
  expect([count("tasks_ended"), count("announced")]).toEqual([1, 0]);
});

test("a task that fails leaves one line in the log, without its error's text", async () => {
  group = await Group.founded();
  await submit("parent");
  await submit("child", { after: { p: "parent" } });
  await fail();
  await cancelNew("canceled");
  group.platform.kill();
  await group.time.outcome(group.read(NAMES[0]));
  await group.time.pass(5_000);
  await submit("another");
  expect(
    group.logs.flatMap((line) => /level=warn replica=coordinator-\d task failed (.*)/.exec(line)?.[1] ?? []),
  ).toEqual([
    "task_id=parent circuit=merkle error_code=invalid-input",
    "task_id=child circuit=merkle error_code=parent-failed",
  ]);
  expect(group.logs.join()).not.toContain("SECRET");
});
