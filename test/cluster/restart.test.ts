/**
 * Tests that every acknowledged write survives when all of the cluster's processes are killed at the same
 * time.
 */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { History } from "../../src/api/history.ts";
import type { Proved } from "../../worker-sim/contract/prover.ts";
import {
  type Cluster,
  event,
  eventually,
  leaderOf,
  ready,
  startCluster,
  waitUntilApplied,
} from "./harness.ts";
import { LONG_LEASES, prove, submitTask, TestProver, taskOf } from "./provers.ts";
import { prover } from "./shared-prover.ts";

let cluster: Cluster;
let worker: TestProver;

beforeAll(async () => {
  cluster = await startCluster({ variables: LONG_LEASES });
  await ready(cluster);
});
afterAll(() => cluster.stop());

async function everything(prefix: string): Promise<unknown> {
  const read = async (path: string) => {
    const { status, text } = await cluster.json(`${prefix}${path}`);
    expect(status).toBe(200);
    const passing = ["request_id", "heard_ms_ago"];
    return JSON.parse(text, (key, value) => (passing.includes(key) ? undefined : value)) as object;
  };
  const { items } = (await read("/api/v1/tasks")) as { items: { task_id: string }[] };
  const attempts = items.map(({ task_id }) => read(`/api/v1/tasks/${task_id}/attempts`));
  return {
    items,
    attempts: await Promise.all(attempts),
    events: await read("/events"),
    workers: await read("/api/v1/workers"),
    history: await workAt(prefix),
  };
}

/**
 * Sums the last day's history for each circuit: tasks submitted, completed and failed, and the number of
 * timing samples.
 */
async function workAt(prefix: string): Promise<readonly unknown[]> {
  const { status, body } = await cluster.json<History>(`${prefix}/api/v1/history?consistency=stale`);
  expect(status).toBe(200);
  expect(body.times).toHaveLength(1_440);
  const sum = (column: readonly number[]) => column.reduce((all, one) => all + one, 0);
  return body.circuits.map(({ circuit, submitted, completed, failed, waiting, proving }) => ({
    ...{ circuit, submitted: sum(submitted), completed: sum(completed), failed: sum(failed) },
    ...{ granted: sum(waiting.map(sum)), proved: sum(proving.map(sum)) },
  }));
}

describe("after a restart of all processes", () => {
  let before: unknown;
  let indexes: { readonly term: number; readonly last: number };
  let held: string;
  let proved: Proved;
  let completed: { readonly lease_id: string; readonly proved: Proved };

  beforeAll(async () => {
    worker = new TestProver(cluster, "w", 3);
    await worker.register({ labels: { zone: "a" } });
    await submitTask(cluster, { priority: 3, tags: ["kept"] });
    const done = await worker.takeOne();
    completed = { lease_id: done.lease_id, proved: await prove(prover, done) };
    await worker.complete(done.lease_id, completed.proved);
    const failed = await submitTask(cluster);
    await worker.fail((await worker.takeOne()).lease_id);
    // Use a high priority to lease this task ahead of the failed one, which becomes available again after a
    // second.
    await submitTask(cluster, { priority: 9 });
    const lease = await worker.takeOne();
    held = lease.lease_id;
    proved = await prove(prover, lease);
    for (let count = 0; count < 5; count++) {
      await cluster.post("/events", event("Before", { count }), { "idempotency-key": `before-${count}` });
    }
    // Wait out the backoff, so that the task doesn't change between the reads before and after the restart.
    await eventually(
      "its backoff is over",
      async () => (await taskOf(cluster, failed)).waiting?.for === "turn",
    );
    await waitUntilApplied(cluster);
    before = await everything("");
    const { body } = await cluster.json("/status");
    indexes = { term: Number(body.current_term), last: Number(body.last_log_index) };
    await cluster.restart();
    await ready(cluster);
  });

  test("tasks, attempts, workers and events are unchanged at every replica", async () => {
    expect(await everything("")).toEqual(before);
    for (const name of cluster.names) expect(await everything(`/replicas/${name}`)).toEqual(before);
  });

  test("the history still includes the work done before the restart", async () => {
    expect(await workAt("")).toEqual([
      { circuit: "merkle", submitted: 3, completed: 1, failed: 0, granted: 3, proved: 1 },
    ]);
  });

  test("the term and the log index keep increasing", async () => {
    await waitUntilApplied(cluster);
    const { body } = await cluster.json("/status");
    expect(body.current_term).toBeGreaterThan(indexes.term);
    // Each new leader appends a barrier entry, and there may have been several elections.
    expect(body.last_log_index).toBeGreaterThan(indexes.last);
    expect(cluster.names).toContain(await leaderOf(cluster));
  });

  test("leases are still valid, and their proofs are accepted", async () => {
    const beaten = await worker.heartbeat([held]);
    expect(beaten.body.leases).toMatchObject([{ lease_id: held, directive: "continue" }]);
    const { status, body } = await worker.complete(held, proved);
    expect([status, body.status]).toEqual([200, "completed"]);
    expect(body).not.toHaveProperty("accepted_late");
    expect(await taskOf(cluster, body.task_id ?? "")).toMatchObject({ status: "completed" });
  });

  test("duplicate completions, task contents and idempotency keys are still recognized", async () => {
    const again = await worker.complete(completed.lease_id, completed.proved);
    expect(again.body).toMatchObject({ status: "completed", duplicate: true });
    const { body: task } = await cluster.json(`/api/v1/tasks/${completed.lease_id.split(".")[0]}`);
    expect(task).toMatchObject({ status: "completed", tags: ["kept"] });
    const repeated = await cluster.post("/events", event("Before", { count: 2 }), {
      "idempotency-key": "before-2",
    });
    expect(repeated.headers.get("idempotency-replayed")).toBe("true");
    expect(repeated.body.seq).toBe(3);
    expect((await cluster.json("/events")).body.count).toBe(5);
  });
});
