/** Helpers for tests that damage a replica's storage. */
import type { Health } from "../../src/api/cluster.ts";
import type { Declined, ReplicaResponse, TaskView } from "../../src/protocol/rpc.ts";
import { taskOf } from "../state-machine/machine.ts";
import type { Group } from "./harness.ts";

export const PROOF = "1234567890";
/** {@link PROOF} with one bit flipped. */
export const ALTERED = "1234567891";

/** Submits and completes a task, whose proof contains {@link PROOF}. */
export async function prove(group: Group, taskId: string): Promise<void> {
  const worker = { worker_id: "w", boot_id: "b" };
  const capacity = { max_concurrent_tasks: 1, circuits: ["merkle"], labels: {} };
  await group.apply({ type: "register-worker", worker: { ...worker, ...capacity } });
  await group.apply({
    type: "submit-task",
    task: taskOf({ task_id: taskId, content_hash: taskId, priority: 1_000 }),
  });
  const { outcome } = await group.apply({ type: "grant-leases", ...worker, max: 1, nonce: "" });
  const leaseId = outcome.type === "granted" ? (outcome.leases[0]?.lease_id ?? "") : "";
  const proof = { proof: { a: PROOF }, proof_digest: "d" };
  await group.apply({ type: "complete-lease", lease_id: leaseId, worker_id: "w", ...proof });
}

export async function checkpoint(group: Group, names: readonly string[]): Promise<void> {
  await group.time.pass(200);
  for (const name of names) await group.time.outcome(group.call(name, "/checkpoint", {}));
}

/** Runs a statement behind the replica's back. It must change at least one row. */
export function tamper(group: Group, name: string, statement: string): void {
  const { disk } = group.platform.instance(name);
  const { changes } = disk.exec(statement, []);
  disk.flush();
  if (changes === 0) throw new Error(`nothing was changed by: ${statement}`);
}

export function alterProof(group: Group, name: string, taskId: string, altered = ALTERED): void {
  tamper(
    group,
    name,
    `UPDATE tasks_0 SET body = replace(body, '${PROOF}', '${altered}') WHERE key = '${taskId}'`,
  );
}

export function readTask(group: Group, name: string, taskId: string, consistency = "linearizable") {
  const read = { query: { type: "task", task_id: taskId }, consistency };
  return group.time.outcome(group.call<ReplicaResponse<TaskView | null> | Declined>(name, "/read", read));
}

export async function observe<Result = Health>(group: Group, name: string, what = "health"): Promise<Result> {
  return (await group.time.outcome(group.call<ReplicaResponse<Result>>(name, "/observe", { what }))).result;
}

/** Returns the text of a replica's export, or of the response that declines it. */
export function exportOf(group: Group, name: string, consistency = "stale"): Promise<string> {
  const body = JSON.stringify({ consistency, export_id: "e" });
  return group.time.outcome(group.platform.fetch(name, "/export", body).then((response) => response.text()));
}

/** Returns all of a replica's rows, apart from its bookkeeping in `state`. */
export function contentsOf(group: Group, name: string): object {
  const { disk } = group.platform.instance(name);
  const tables = disk.exec("SELECT name FROM sqlite_master WHERE type = 'table' AND name <> 'state'", []);
  const names = (tables.rows as { name: string }[]).map(({ name }) => name);
  return Object.fromEntries(names.map((table) => [table, disk.exec(`SELECT body FROM ${table}`, []).rows]));
}
