import type { Job, Jobs } from "../jobs/jobs.ts";
import type { Lifecycle } from "./lifecycle.ts";

/**
 * Tracks which circuits a worker's jobs use, so that the pool can decide which circuit to evict, and when.
 */
export class CircuitUsage {
  readonly #jobs: Jobs;
  /** When the worker last held a lease for each circuit, as a `Date.now()` timestamp. */
  readonly #usedAt = new Map<string, number>();

  constructor(jobs: Jobs) {
    this.#jobs = jobs;
  }

  /** Records usage until the worker drains. */
  async watch(lifecycle: Lifecycle): Promise<void> {
    while (!lifecycle.draining) {
      const circuits = new Set(this.#jobs.all.map(({ lease }) => lease.circuit));
      await this.#jobs.changed();
      for (const circuit of circuits) this.#usedAt.set(circuit, Date.now());
    }
  }

  usedAt(circuit: string): number | undefined {
    const inUse = this.#jobs.all.some(({ lease }) => lease.circuit === circuit);
    return inUse ? Date.now() : this.#usedAt.get(circuit);
  }

  async doneWith(circuit: string): Promise<void> {
    const needsCircuit = ({ lease, state }: Job) => lease.circuit === circuit && state !== "delivering";
    while (this.#jobs.all.some(needsCircuit)) await this.#jobs.changed();
  }
}
