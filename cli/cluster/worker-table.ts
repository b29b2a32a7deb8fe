/**
 * Renders the worker table that `workers` and `status` print to a pipe. Scripts may parse it, so its columns
 * and cells must not change. Each pool gets a row, with a nested row per worker if it has several.
 */
import { failingText, isFlagged } from "../../src/api/failing-worker.ts";
import type { WorkerView } from "../../src/api/workers.ts";
import { byPool, slotUse } from "../../src/state-machine/pools.ts";
import { printable } from "../../src/telemetry/printable.ts";
import { table } from "../terminal/output.ts";

export const NO_POOL = "No pool is connected, or this token isn't allowed to see it.";

/** Leaves out a live pool's dead workers, which are left over from prover commands that it no longer runs. */
export function countedWorkers(pool: readonly WorkerView[]): readonly WorkerView[] {
  const living = pool.filter(({ state }) => state !== "dead");
  return living.length > 0 ? living : pool;
}

function flagsOf(worker: WorkerView): string {
  const { state, draining, paused } = worker;
  return [state, isFlagged(worker) && "failing", draining && "draining", paused && "paused"]
    .filter(Boolean)
    .join(", ");
}

/** Formats slot usage as `busy/total`, adding `+N` for leases that are prefetched or being delivered. */
function slotsOf(workers: readonly WorkerView[]): string {
  let [all, used, more] = [0, 0, 0];
  for (const worker of workers) {
    const { busy, slots } = slotUse(worker, worker.leases.length);
    all += slots;
    used += busy;
    more += worker.leases.length - busy;
  }
  return more > 0 ? `${used}/${all}+${more}` : `${used}/${all}`;
}

function rowOf(name: string, worker: WorkerView): readonly string[] {
  const { circuits, labels, registered_at } = worker;
  const gpus = labels.gpu_devices === undefined ? "" : ` on GPU ${labels.gpu_devices}`;
  return [name, flagsOf(worker), slotsOf([worker]), circuits.join(",") + gpus, registered_at];
}

function poolRows([poolId, workers]: readonly [
  string,
  readonly WorkerView[],
]): readonly (readonly string[])[] {
  if (workers.length === 1) return workers.map((worker) => rowOf(worker.worker_id, worker));
  const counted = countedWorkers(workers);
  const states = [...new Set(counted.flatMap((worker) => flagsOf(worker).split(", ")))];
  return [
    [poolId, states.join(", "), slotsOf(counted)],
    ...workers.map((worker, nth) =>
      rowOf(`${nth === workers.length - 1 ? "└" : "├"} ${worker.worker_id}`, worker),
    ),
  ];
}

function reasonsOf({ worker_id, circuits, problems = [], failing }: WorkerView): readonly string[] {
  const reasons = problems.map(({ circuit, reason }) => {
    if (circuit !== undefined) return `${worker_id} isn't accepting tasks for ${circuit}: ${reason}`;
    return `${worker_id}${circuits.length === 0 ? " isn't accepting tasks" : ""}: ${reason}`;
  });
  return failing === undefined ? reasons : [...reasons, `${worker_id}: ${failingText(failing)}`];
}

export function workerTable(workers: readonly WorkerView[]): string {
  const rows = [...byPool(workers)].flatMap(poolRows);
  const listed = table([["POOL", "STATE", "SLOTS", "CIRCUITS", "SINCE"], ...rows]);
  const reasons = workers.length === 0 ? [NO_POOL] : workers.flatMap(reasonsOf).map(printable);
  return reasons.length === 0 ? listed : [listed, "", ...reasons].join("\n");
}
