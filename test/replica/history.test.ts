/**
 * Tests that all replicas report the same work history after checkpoints, restarts, a snapshot and a leader
 * change.
 */
import { afterEach, expect, test } from "vitest";
import type { Declined, ReplicaResponse } from "../../src/protocol/rpc.ts";
import type { QueryResults } from "../../src/state-machine/index.ts";
import { taskOf } from "../state-machine/machine.ts";
import { Group, NAMES } from "./harness.ts";

let group: Group;
afterEach(() => group.release());

const MINUTE = 60_000;
const TASKS = 40;
const WORKER = { worker_id: "w", boot_id: "boot-1" } as const;

async function historyAt(name: string, to: number): Promise<QueryResults["history"]> {
  const query = { type: "history", step: "minute", to } as const;
  const asked = { query, consistency: "linearizable" };
  const response = await group.time.outcome(
    group.call<ReplicaResponse<QueryResults["history"]> | Declined>(name, "/read", asked),
  );
  if (response.type !== "answer") throw new Error(`${name}: ${JSON.stringify(response)}`);
  return response.result;
}

/** Submits and leases TASKS tasks in sequence, completing each after 700 ms. */
async function prove(from: number): Promise<void> {
  const worker = { ...WORKER, max_concurrent_tasks: 2, circuits: ["merkle"], labels: {} };
  await group.apply({ type: "register-worker", worker });
  for (let nth = from; nth < from + TASKS; nth++) {
    await group.apply({ type: "submit-task", task: taskOf({ task_id: `task-${nth}` }) });
    const { outcome } = await group.apply({ type: "grant-leases", ...WORKER, max: 1, nonce: "" });
    if (outcome.type !== "granted") throw new Error(JSON.stringify(outcome));
    await group.time.pass(700);
    const proof = { worker_id: "w", proof: {}, proof_digest: String(nth) };
    const leaseId = outcome.leases[0]?.lease_id ?? "";
    await group.apply({ type: "complete-lease", lease_id: leaseId, ...proof });
  }
}

function totals({ circuits }: QueryResults["history"]) {
  const sum = (column: readonly number[] = []) => column.reduce((all, one) => all + one, 0);
  const [merkle] = circuits;
  return {
    submitted: sum(merkle?.submitted),
    completed: sum(merkle?.completed),
    waiting: merkle?.waiting.map(sum),
    proving: merkle?.proving.map(sum),
  };
}

test("all replicas report the same work history after a snapshot, a failover and restarts", async () => {
  const variables = { CHECKPOINT_ENTRIES: "40", LOG_TAIL_ENTRIES: "10", SLEEP_AFTER_MS: "0" };
  group = await Group.founded({ variables });
  await prove(0);

  const [away] = group.followers;
  await group.fault(away, "stop");
  await group.time.pass(MINUTE);
  await prove(TASKS);
  await group.fault(away, "start");
  await group.time.until("a snapshot was taken in", 20_000, () =>
    group.logs.some((line) => line.includes("snapshot: installed")),
  );
  const { leader } = group;
  await group.fault(leader, "stop");
  const { seen } = group;
  await group.time.until("another leader", 20_000, () => ![leader, undefined].includes(seen.leader));
  await group.fault(leader, "start");
  for (const name of NAMES) group.platform.instance(name).destroy();
  for (const name of NAMES) await group.time.outcome(group.call(name, "/observe", { what: "leadership" }));
  await group.time.pass(5_000);

  const to = group.time.now;
  const views = [];
  for (const name of NAMES) views.push(await historyAt(name, to));
  const [first, ...others] = views;
  if (first === undefined) throw new Error("a group has replicas");
  const bounds = [...first.bounds_ms, Number.POSITIVE_INFINITY];
  const upTo = (ms: number) => bounds.map((bound) => (bound === ms ? 2 * TASKS : 0));
  expect(totals(first)).toEqual({
    submitted: 2 * TASKS,
    completed: 2 * TASKS,
    waiting: upTo(100),
    // Committing takes a little time on top of the 700 ms, so the tasks fall into the 800 ms bucket.
    proving: upTo(800),
  });
  expect(first.circuits[0]?.submitted.filter((count) => count > 0).length).toBeGreaterThan(1);
  for (const other of others) expect(other).toEqual(first);
});
