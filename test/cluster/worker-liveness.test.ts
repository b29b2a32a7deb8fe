/**
 * Tests what happens to workers and their leases when heartbeats stop, using short lease periods and real
 * proofs.
 */
import { describe, expect, test } from "vitest";
import { type Cluster, eventually, leaderOf, logTime, startClusterForTest } from "./harness.ts";
import { attemptsOf, prove, submitTask, TestProver, taskOf } from "./provers.ts";
import { prover } from "./shared-prover.ts";

const LEASE_MS = 2_000;
const OPTIONS = { variables: { LEASE_MS: String(LEASE_MS) } };
/**
 * An unresponsive worker is suspect for only one lease period. Tests that must observe that state use this
 * longer period, so that a stall doesn't make them miss it.
 */
const SUSPECT_MS = 4_000;
const SUSPECT_OPTIONS = { variables: { LEASE_MS: String(SUSPECT_MS) } };

async function worker(cluster: Cluster, id: string): Promise<TestProver> {
  const made = new TestProver(cluster, id);
  await made.register();
  return made;
}

function stateOf(made: TestProver, state: string): Promise<boolean> {
  return eventually(`${made.worker_id} is ${state}`, async () => (await made.view()).body.state === state);
}

/** Returns the log time at which the task's only attempt ended because its worker was lost. */
async function lostAt(cluster: Cluster, taskId: string): Promise<number> {
  const attempts = await attemptsOf(cluster, taskId);
  expect(attempts).toMatchObject([{ outcome: "worker-lost" }]);
  return Date.parse(attempts[0]?.ended_at ?? "");
}

/** Sends heartbeats until `condition` holds. */
async function beatUntil(
  made: TestProver,
  leaseIds: readonly string[],
  condition: () => Promise<boolean>,
): Promise<void> {
  await eventually(
    "what the heartbeats wait for",
    async () => {
      const { status } = await made.heartbeat(leaseIds);
      expect(status).toBe(200);
      return condition();
    },
    10 * LEASE_MS,
  );
}

// This test takes longest, so it starts first.
test.concurrent("a new leader waits two full lease periods before declaring any worker dead", async (context) => {
  const cluster = await startClusterForTest(context, SUSPECT_OPTIONS);
  const taskId = await submitTask(cluster);
  const orphan = await worker(cluster, "orphan");
  await orphan.takeOne();
  await stateOf(orphan, "suspect");
  const leader = await leaderOf(cluster);
  const stopping = await logTime(cluster);
  await cluster.fault(leader, "stop");
  await stateOf(orphan, "dead");
  expect((await lostAt(cluster, taskId)) - stopping).toBeGreaterThanOrEqual(2 * SUSPECT_MS);
});

describe.concurrent("a worker that stops sending heartbeats", () => {
  test("is suspect after one lease period and dead after two, and its lease doesn't count as an attempt", async (context) => {
    const cluster = await startClusterForTest(context, SUSPECT_OPTIONS);
    const taskId = await submitTask(cluster);
    const silent = await worker(cluster, "silent");
    const heard = await logTime(cluster);
    await silent.takeOne();
    await stateOf(silent, "suspect");
    expect((await logTime(cluster)) - heard).toBeGreaterThanOrEqual(SUSPECT_MS);
    expect(await taskOf(cluster, taskId)).toMatchObject({ status: "assigned" });

    await stateOf(silent, "dead");
    expect((await lostAt(cluster, taskId)) - heard).toBeGreaterThanOrEqual(2 * SUSPECT_MS);
    expect((await silent.view()).body.leases).toEqual([]);
    expect(await taskOf(cluster, taskId)).toMatchObject({ status: "pending", attempts_spent: 0, losses: 1 });
    for (const name of cluster.names) {
      await eventually(`${name} shows the dead worker`, async () => {
        const { body } = await cluster.json<{ workers: object; capacity: object }>(
          `/replicas/${name}/health`,
        );
        const { workers, capacity } = body;
        return (
          JSON.stringify([workers, capacity]) ===
          '[{"total":1,"active":0,"suspect":0,"dead":1},{"total":0,"used":0,"available":0}]'
        );
      });
    }
    expect((await silent.pull()).body.code).toBe("worker-unknown");
    expect((await silent.heartbeat()).body.code).toBe("worker-unknown");

    expect((await silent.register()).status).toBe(200);
    expect(await silent.takeOne()).toMatchObject({ task_id: taskId, attempt: 2 });
    expect(await silent.remove()).toBe(204);
  });

  test("returns from suspect to active with its next heartbeat", async (context) => {
    const cluster = await startClusterForTest(context, SUSPECT_OPTIONS);
    const quiet = await worker(cluster, "quiet");
    await stateOf(quiet, "suspect");
    expect((await quiet.heartbeat()).status).toBe(200);
    await stateOf(quiet, "active");
    expect(await quiet.remove()).toBe(204);
  });

  test("isn't declared dead during a long poll, even if it requests a wait of many lease periods", async (context) => {
    const cluster = await startClusterForTest(context, OPTIONS);
    const waiting = await worker(cluster, "waiting");
    for (const _ of [1, 2, 3]) expect((await waiting.pull(1, 20)).status).toBe(204);
    expect(await waiting.remove()).toBe(204);
  });
});

test.concurrent("a worker keeps a lease as long as its heartbeats list it", async (context) => {
  const cluster = await startClusterForTest(context, OPTIONS);
  const taskId = await submitTask(cluster);
  const steady = await worker(cluster, "steady");
  const { lease_id } = await steady.takeOne();
  const began = Date.now();
  await beatUntil(steady, [lease_id], async () => Date.now() - began > 3 * LEASE_MS);
  expect((await steady.heartbeat([lease_id])).body.leases).toMatchObject([{ directive: "continue" }]);
  expect(await taskOf(cluster, taskId)).toMatchObject({ status: "in_progress", worker_id: "steady" });
  expect(await steady.remove()).toBe(204);
});

test.concurrent("a lease that is missing from heartbeats expires after one period, without counting as an attempt", async (context) => {
  const cluster = await startClusterForTest(context, OPTIONS);
  const taskId = await submitTask(cluster);
  const forgetful = await worker(cluster, "forgetful");
  await forgetful.takeOne();
  await beatUntil(forgetful, [], async () => (await taskOf(cluster, taskId)).status === "pending");
  expect(await taskOf(cluster, taskId)).toMatchObject({ attempts_spent: 0, losses: 1 });
  expect(await attemptsOf(cluster, taskId)).toMatchObject([{ outcome: "missing" }]);
  expect(await forgetful.remove()).toBe(204);
});

test.concurrent("a lease that exceeds max_runtime_ms times out and counts as an attempt, despite heartbeats", async (context) => {
  const cluster = await startClusterForTest(context, OPTIONS);
  const taskId = await submitTask(cluster, { max_runtime_ms: 300, max_attempts: 1 });
  const slow = await worker(cluster, "slow");
  const { lease_id, max_runtime_ms } = await slow.takeOne();
  expect(max_runtime_ms).toBe(300);
  await beatUntil(slow, [lease_id], async () => (await taskOf(cluster, taskId)).status === "failed");
  expect(await attemptsOf(cluster, taskId)).toMatchObject([{ outcome: "timed-out" }]);
  expect((await slow.heartbeat([lease_id])).body.leases).toEqual([{ lease_id, directive: "lost" }]);
  expect(await slow.remove()).toBe(204);
});

test.concurrent("a valid late proof is accepted, and the worker with the new lease is told to stop", async (context) => {
  const cluster = await startClusterForTest(context, OPTIONS);
  const taskId = await submitTask(cluster);
  const late = await worker(cluster, "late");
  const lease = await late.takeOne();
  const proved = await prove(prover, lease);
  await stateOf(late, "dead");

  const successor = await worker(cluster, "successor");
  const taken = await successor.takeOne();
  expect(taken).toMatchObject({ task_id: taskId, attempt: 2 });
  const { status, body } = await late.complete(lease.lease_id, proved);
  expect(status).toBe(200);
  expect(body).toMatchObject({ status: "completed", task_id: taskId, accepted_late: true });
  expect(await taskOf(cluster, taskId)).toMatchObject({ status: "completed", worker_id: "late" });
  expect(await attemptsOf(cluster, taskId)).toMatchObject([
    { attempt: 1, worker_id: "late", outcome: "completed" },
    { attempt: 2, worker_id: "successor", outcome: "superseded" },
  ]);

  const { body: beaten } = await successor.heartbeat([taken.lease_id]);
  expect(beaten.leases).toEqual([{ lease_id: taken.lease_id, directive: "cancel" }]);
  const second = await successor.complete(taken.lease_id, proved);
  expect([second.status, second.body.code]).toEqual([409, "lease-superseded"]);
  const again = await late.complete(lease.lease_id, proved);
  expect(again.body).toMatchObject({ duplicate: true, accepted_late: true });
  expect(await successor.remove()).toBe(204);
});
