/** How people count: one pool is one machine, however many workers it registers, and a slot is one proof at a time. */
import type { WorkerRecord } from "./records.ts";

type Named = Pick<WorkerRecord, "worker_id" | "labels">;

export interface SlotUse {
  readonly busy: number;
  readonly slots: number;
}

/** Places for prefetching do not count as slots. The leases beyond the slots only wait or are being delivered. */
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
 * The workers of a pool's commands are called `<pool_id>.<circuit>`. Ids can have dots of their own, so the name alone is not enough.
 * Older pools lack the label `pool_id`.
 */
export function isCommandOf(pool_id: string, worker: Named & Pick<WorkerRecord, "circuits">): boolean {
  const { worker_id, labels, circuits } = worker;
  if (!worker_id.startsWith(`${pool_id}.`)) return false;
  return labels.pool_id === pool_id || circuits.includes(worker_id.slice(pool_id.length + 1));
}

/**
 * Groups workers by the id of their pool, in the order of their first worker. A pool names its further workers `POOL.GROUP`, and gives all
 * the label `pool_id`. Most tokens cannot read labels, so without it the name decides.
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
    const pool_id = worker_id.startsWith(`${named}.`) ? named : worker_id;
    if (pools.get(pool_id)?.push(worker) === undefined) pools.set(pool_id, [worker]);
  }
  return pools;
}
