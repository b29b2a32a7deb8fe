/**
 * Caches the immutable fields of the leases that this isolate has granted: the task, circuit, worker and
 * statement. On a cache hit, the router can verify a proof without first reading from the cluster. The state
 * machine still checks that the lease is valid when it applies the completion.
 */

import { LEASE_CACHE_BYTES } from "../../config/memory.ts";
import type { LeaseStatus } from "../../protocol/rpc.ts";
import type { LeaseGrant } from "../../state-machine/outcomes.ts";
import { BoundedCache } from "../../util/bounded-cache.ts";

export type KnownLease = Pick<
  LeaseStatus,
  "task_id" | "circuit" | "public_inputs" | "expected_values" | "worker_id"
>;

/**
 * Estimates the memory of a cached lease from the length of its JSON, including the overhead of its objects.
 */
const BYTES_PER_CHARACTER = 2;

export class KnownLeases {
  readonly #leases: BoundedCache<KnownLease>;

  constructor(bytesMax: number) {
    this.#leases = new BoundedCache(bytesMax);
  }

  granted(workerId: string, grant: LeaseGrant): void {
    const { lease_id, task_id, circuit, public_inputs, expected_values } = grant;
    const condition = expected_values === undefined ? {} : { expected_values };
    const lease = { task_id, circuit, public_inputs, worker_id: workerId, ...condition };
    this.#leases.set(lease_id, lease, BYTES_PER_CHARACTER * JSON.stringify(lease).length);
  }

  /**
   * Removes a lease from the cache and returns it. A retried completion therefore misses the cache, and reads
   * the lease's current state from the cluster.
   */
  take(leaseId: string): KnownLease | undefined {
    return this.#leases.delete(leaseId);
  }
}

/** The lease cache that all requests in this isolate share. */
export const knownLeases = new KnownLeases(LEASE_CACHE_BYTES);
