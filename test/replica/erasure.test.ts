/**
 * Tests that erased inputs are purged from every table of every replica within ten minutes, with default
 * settings and no further requests.
 */
import { afterEach, expect, test, vi } from "vitest";
import { Store } from "../../src/replica/storage/store.ts";
import { taskOf } from "../state-machine/machine.ts";
import { type Body, EVENT, Group, NAMES } from "./harness.ts";
import { storageOn } from "./platform.ts";

const TEN_MINUTES = 600_000;
const WORKER = { worker_id: "w", boot_id: "b", max_concurrent_tasks: 9, circuits: ["merkle"], labels: {} };
let group: Group;
afterEach(() => group.release());

/** Returns the names of the tables that contain `text` on any replica. */
function tablesWith(text: string): readonly string[] {
  const found = NAMES.flatMap((replica) => {
    const { disk } = group.platform.instance(replica);
    const tables = disk.exec("SELECT name FROM sqlite_master WHERE type = 'table'", []).rows as {
      name: string;
    }[];
    return tables
      .map(({ name }) => name)
      .filter((name) => disk.exec(`SELECT 1 FROM ${name} WHERE instr(body, ?)`, [text]).rows.length > 0);
  });
  return [...new Set(found)].sort();
}

/** Writes a row that an interrupted snapshot download could have left. */
function leaveStagedRows(replica: string): void {
  const { disk } = group.platform.instance(replica);
  new Store(storageOn(disk)).stageTables().putLive(1, "MARKED");
  disk.flush();
}

function submission(taskId: string, secret: string, inputBytes = 10): Extract<Body, { type: "submit-task" }> {
  return {
    type: "submit-task",
    task: taskOf({ task_id: taskId, input: { secret }, blinding: secret, input_bytes: inputBytes }),
  };
}

async function checkpoint(): Promise<void> {
  await group.time.pass(200);
  for (const name of NAMES) await group.time.outcome(group.call(name, "/checkpoint", {}));
}

const grant = (max: number) =>
  group.apply({ type: "grant-leases", worker_id: "w", boot_id: "b", max, nonce: "" });

/**
 * Submits and leases two tasks with private inputs. A third task stays pending, and checkpoints store the
 * private inputs in rows that are shared with it.
 */
async function leaseSecrets(): Promise<void> {
  await group.apply({ type: "register-worker", worker: WORKER });
  for (const body of [
    submission("small", "MARKED"),
    submission("large", "MARKED", 60_000),
    submission("open", "NEEDED"),
  ])
    await group.apply({ ...body, input_retention: "until-proved" });
  await checkpoint();
  await grant(2);
  await checkpoint();
  expect(tablesWith("MARKED")).toEqual(["inputs_0", "live_0", "log"]);
}

async function complete(): Promise<void> {
  for (const leaseId of ["small.1", "large.1"])
    await group.apply({
      type: "complete-lease",
      lease_id: leaseId,
      worker_id: "w",
      proof: {},
      proof_digest: "d",
    });
}

test.each([
  ["becomes idle", {}, 0],
  ["is killed before it is idle", {}, 100],
  ["is killed while it is idle", {}, 30_000],
  ["has free rows in its log", { CHECKPOINT_ENTRIES: "10", LOG_TAIL_ENTRIES: "0" }, 0],
])(
  "a cluster that %s purges the inputs of completed tasks, but not those of unfinished ones",
  async (_, variables, killedMs) => {
    group = await Group.founded({ variables });
    group.platform.alarmLate_ms = 60_000;
    await leaseSecrets();
    await complete();
    await group.time.pass(killedMs);
    if (killedMs > 0) group.platform.kill();
    await group.time.pass(TEN_MINUTES - killedMs);
    expect(tablesWith("MARKED")).toEqual([]);
    group.platform.kill();
    await group.apply({ type: "register-worker", worker: WORKER });
    expect((await grant(9)).outcome).toMatchObject({ leases: [{ input: { secret: "NEEDED" } }] });
    expect(group.logs.filter((line) => /MARKED|snapshot|stopping/.test(line))).toEqual([]);
  },
);

test("inputs are also purged from a replica that was offline, and from a duplicate submission", async () => {
  group = await Group.founded();
  await leaseSecrets();
  await complete();
  await group.time.pass(200);
  const [away] = group.followers;
  await group.fault(away, "stop");
  await group.time.pass(TEN_MINUTES);
  expect(tablesWith("MARKED")).not.toEqual([]);
  await group.fault(away, "start");
  await group.apply(EVENT);
  await group.time.pass(10_000);
  expect(tablesWith("MARKED")).toEqual([]);
  await group.apply({ ...submission("small", "MARKED"), input_retention: "until-proved" });
  expect(tablesWith("MARKED")).toEqual(["log"]);
  await group.time.pass(TEN_MINUTES);
  expect(tablesWith("MARKED")).toEqual([]);
});

test("a restart doesn't repeat a finished purge", async () => {
  group = await Group.founded();
  await leaseSecrets();
  await complete();
  await group.time.pass(TEN_MINUTES);
  expect(tablesWith("MARKED")).toEqual([]);
  const queries = vi.spyOn(group.platform.instance(group.leader).disk, "exec");
  group.platform.kill();
  await group.apply(EVENT);
  const segments = queries.mock.calls
    .filter(([query]) => query.endsWith("FROM live_0 WHERE number = ?"))
    .map(([, [number]]) => number);
  expect(segments).not.toEqual([]);
  expect(segments).toEqual([...new Set(segments)]);
});

test("a replica that crashes halfway through a purge finishes it after the restart", async () => {
  group = await Group.founded();
  // Give the purge more segments than it handles in one event. An unfinished task keeps each from being
  // deleted.
  const taskIds = Array.from({ length: 40 }, (_, nth) => `task-${nth}`);
  for (const taskId of taskIds) {
    await group.apply(submission(taskId, "MARKED"));
    await group.apply(submission(`open-${taskId}`, "NEEDED"));
    await checkpoint();
  }
  for (const taskId of taskIds) await group.apply({ type: "cancel-task", task_id: taskId });
  for (const taskId of taskIds) await group.apply({ type: "delete-task", task_id: taskId });
  const { disk } = group.platform.instance(group.leader);
  const unpurged = (): number =>
    disk.exec("SELECT 1 FROM live_0 WHERE instr(body, 'MARKED')", []).rows.length;
  expect(unpurged()).toBe(taskIds.length);
  await group.time.until("the purge starts", TEN_MINUTES, () => unpurged() < taskIds.length);
  expect(unpurged()).toBeGreaterThan(0);
  group.platform.kill();
  await group.apply(EVENT);
  await group.time.pass(1_000);
  expect(tablesWith("MARKED")).toEqual([]);
});

test("a deleted task's input is purged even if a later task with the same ID has just finished", async () => {
  group = await Group.founded();
  await group.apply(submission("reused", "MARKED"));
  await group.apply(submission("open", "NEEDED"));
  await checkpoint();
  await group.apply({ type: "cancel-task", task_id: "reused" });
  await group.apply({ type: "delete-task", task_id: "reused" });
  await checkpoint();
  await group.apply(submission("reused", "NEEDED"));
  await checkpoint();
  await group.apply({ type: "cancel-task", task_id: "reused" });
  expect(tablesWith("MARKED")).toContain("live_0");
  await group.time.pass(TEN_MINUTES);
  expect(tablesWith("MARKED")).toEqual([]);
  group.platform.kill();
  await group.apply({ type: "retry-task", task_id: "reused" });
  await group.apply({ type: "register-worker", worker: WORKER });
  const needed = { input: { secret: "NEEDED" } };
  expect((await grant(9)).outcome).toMatchObject({ leases: [needed, needed] });
});

test("rows left by an interrupted snapshot download are purged", async () => {
  group = await Group.founded();
  await leaseSecrets();
  leaveStagedRows(group.followers[0]);
  await complete();
  await group.time.pass(TEN_MINUTES);
  expect(tablesWith("MARKED")).toEqual([]);
});

test("an interrupted download survives a restart, until the replica catches up from the log", async () => {
  group = await Group.founded();
  const [follower] = group.followers;
  await group.apply(EVENT);
  await group.time.pass(1_000);
  leaveStagedRows(follower);
  group.platform.instance(follower).destroy();
  await group.time.outcome(group.read(follower));
  await group.time.pass(1_000);
  expect(tablesWith("MARKED")).toEqual(["live_1"]);
  await group.apply(EVENT);
  await group.time.pass(1_000);
  expect(tablesWith("MARKED")).toEqual([]);
});

test("a kept input is purged when its task is deleted or ages out", async () => {
  group = await Group.founded({ variables: { RETENTION_MS: String(2 * TEN_MINUTES) } });
  for (const taskId of ["deleted", "old"]) {
    await group.apply(submission(taskId, `MARKED ${taskId}`));
    await checkpoint();
    await group.apply({ type: "cancel-task", task_id: taskId });
  }
  await group.apply({ type: "delete-task", task_id: "deleted" });
  await group.time.pass(TEN_MINUTES);
  expect([tablesWith("MARKED deleted"), tablesWith("MARKED old")]).toEqual([[], ["tasks_0"]]);
  await group.time.pass(2 * TEN_MINUTES);
  expect(tablesWith("MARKED")).toEqual([]);
  expect(NAMES.flatMap((name) => group.platform.instance(name).disk.alarm ?? [])).toEqual([]);
});

test("a single replica deletes old tasks and purges their inputs, even though it has no heartbeat timer", async () => {
  group = new Group({ variables: { REPLICAS: "1", RETENTION_MS: "60000" } });
  group.seen.leader = NAMES[0];
  await group.time.outcome(group.call(group.leader, "/observe", { what: "leadership" }));
  await group.time.pass(1_000);
  await group.apply(submission("old", "MARKED"));
  await group.time.outcome(group.call(group.leader, "/checkpoint", {}));
  await group.apply({ type: "cancel-task", task_id: "old" });
  expect(tablesWith("MARKED")).toEqual(["live_0", "log"]);
  await group.time.pass(TEN_MINUTES);
  expect(tablesWith("MARKED")).toEqual([]);
});
