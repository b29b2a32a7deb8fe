/**
 * Counts workers the way users think of them: a pool is one machine, however many workers it registers, and a
 * slot runs one proof at a time.
 */
import type { WorkerRecord } from "./records.ts";

type Named = Pick<WorkerRecord, "worker_id" | "labels">;

export interface SlotUse {
  readonly busy: number;
  readonly slots: number;
}

/**
 * Returns a worker's busy and total slots. Prefetch capacity isn't counted, because those extra leases are
 * only waiting or being delivered.
 */
export function slotUse(
  worker: { readonly max_concurrent_tasks: number; readonly prefetch?: number | undefined },
  leases: number,
): SlotUse {
  const { max_concurrent_tasks, prefetch = 0 } = worker;
  // A worker can register again with fewer slots than it has leases.
  const slots =
    prefetch > 0 ? Math.max(0, max_concurrent_tasks - prefetch) : Math.max(max_concurrent_tasks, leases);
  return { busy: Math.min(leases, slots), slots };
}

/**
 * Whether the worker runs one of the pool's prover commands. Such workers are named `<pool_id>.<circuit>`,
 * but IDs can contain dots too, so the prefix isn't enough. We also check the `pool_id` label, or the circuit
 * name, because the workers in old logs lack that label.
 */
export function isCommandOf(poolId: string, worker: Named & Pick<WorkerRecord, "circuits">): boolean {
  const { worker_id, labels, circuits } = worker;
  if (!worker_id.startsWith(`${poolId}.`)) return false;
  return labels.pool_id === poolId || circuits.includes(worker_id.slice(poolId.length + 1));
}

/** The pools that are registered, but take no new tasks. Each count is omitted if it is zero. */
export interface AbsentPools {
  readonly draining_pools?: number;
  readonly lost_pools?: number;
}

export function absentPools(
  pools: readonly (readonly Pick<WorkerRecord, "state" | "draining">[])[],
): AbsentPools {
  const active = pools.map((pool) => pool.filter(({ state }) => state === "active"));
  const draining = active.filter((pool) => pool.length > 0 && pool.every(({ draining }) => draining)).length;
  const lost = pools.filter((pool) => pool.length > 0 && pool.every(({ state }) => state === "dead")).length;
  return { ...(draining > 0 && { draining_pools: draining }), ...(lost > 0 && { lost_pools: lost }) };
}

/**
 * Groups workers by pool ID, in order of first appearance. A pool names its additional workers `POOL.GROUP`,
 * and labels them all with `pool_id`. Most tokens can't read labels, so we fall back to the name.
 */
export function byPool<Worker extends Named>(
  workers: readonly Worker[],
): ReadonlyMap<string, readonly Worker[]> {
  const ids = new Set(workers.map(({ worker_id }) => worker_id));
  const pools = new Map<string, Worker[]>();
  for (const worker of workers) {
    const { worker_id, labels } = worker;
    const prefix = worker_id.slice(0, Math.max(0, worker_id.lastIndexOf(".")));
    const named = labels.pool_id ?? (ids.has(prefix) ? prefix : worker_id);
    const poolId = worker_id.startsWith(`${named}.`) ? named : worker_id;
    if (pools.get(poolId)?.push(worker) === undefined) pools.set(poolId, [worker]);
  }
  return pools;
}
