/**
 * An in-memory simulation of a machine's spool. It survives pool restarts, and can't persist results while
 * the disk is full.
 */
import type { FinishedProof, Spool } from "../../worker-sim/pool/delivery/spool.ts";

export class Disk {
  /** The results on the disk, by lease. */
  readonly results = new Map<string, FinishedProof>();
  /** The results that the running pool could not write yet. */
  #unwritten = new Map<string, FinishedProof>();
  #fillers = 0;

  get isFull(): boolean {
    return this.#fillers > 0;
  }

  fill(): void {
    this.#fillers++;
  }

  free(): void {
    if (--this.#fillers > 0) return;
    for (const [leaseId, result] of this.#unwritten) this.results.set(leaseId, result);
    this.#unwritten.clear();
  }

  /** Opens the spool for a new pool process. Aborting `signal` simulates that process exiting. */
  spool(signal: AbortSignal, onRemove: (result: FinishedProof) => void): Spool {
    const unwritten = new Map<string, FinishedProof>();
    const { results } = this;
    this.#unwritten = unwritten;
    signal.addEventListener("abort", () => unwritten.clear());
    return {
      kept: new Map(),
      redeliveries: new Map(),
      put: async (result) => {
        if (!signal.aborted) (this.isFull ? unwritten : results).set(result.lease_id, result);
        return result;
      },
      isWritten: ({ lease_id }) => !unwritten.has(lease_id),
      async remove(result) {
        if (signal.aborted) return;
        unwritten.delete(result.lease_id);
        results.delete(result.lease_id);
        onRemove(result);
      },
      async *left() {
        for (const result of [...results.values()]) yield { ...result, foreign: false };
      },
      retryNow() {},
      async removeOld() {},
      async sweep() {},
    };
  }
}
