/**
 * The leases that this isolate handed out, with what never changes: task, circuit, holder, and the statement to prove. So a
 * completion needs no read before the proof is verified. Whether the lease is still current is checked when the command is
 * applied. A completion at another isolate costs one read.
 */
import type { LeaseStanding } from "../../protocol/rpc.ts";
import type { LeaseGrant } from "../../state-machine/outcomes.ts";

export type KnownLease = Pick<
  LeaseStanding,
  "task_id" | "circuit" | "public_inputs" | "expected_values" | "worker_id"
>;

export class KnownLeases {
  readonly #max: number;
  /** The oldest first. */
  readonly #leases = new Map<string, KnownLease>();

  constructor(max: number) {
    this.#max = max;
  }

  get size(): number {
    return this.#leases.size;
  }

  granted(worker_id: string, grant: LeaseGrant): void {
    const { lease_id, task_id, circuit, public_inputs, expected_values } = grant;
    const condition = expected_values === undefined ? {} : { expected_values };
    this.#leases.set(lease_id, { task_id, circuit, public_inputs, worker_id, ...condition });
    if (this.#leases.size <= this.#max) return;
    const [longest] = this.#leases.keys();
    if (longest !== undefined) this.#leases.delete(longest);
  }

  /** Returns a lease only once. For a repeated completion the group must say what became of the lease. */
  take(lease_id: string): KnownLease | undefined {
    const known = this.#leases.get(lease_id);
    this.#leases.delete(lease_id);
    return known;
  }
}

/** For this isolate. An entry takes some hundred bytes. */
export const knownLeases = new KnownLeases(10_000);
