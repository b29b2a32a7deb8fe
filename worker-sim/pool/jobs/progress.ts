/**
 * Estimates a proof's progress, which snarkjs doesn't report. The estimate is the elapsed time divided by the
 * circuit's recent average proving time, and stays below 1 until the proof is finished.
 */
const WEIGHT_OF_LATEST = 0.3;
const UNFINISHED_MAX = 0.95;

export class Progress {
  readonly #typicalMs = new Map<string, number>();

  /** Records the duration of a proof of this circuit. */
  took(circuit: string, durationMs: number): void {
    const before = this.#typicalMs.get(circuit) ?? durationMs;
    this.#typicalMs.set(circuit, before + WEIGHT_OF_LATEST * (durationMs - before));
  }

  /** Returns the circuit's recent average proving time, or undefined until its first proof has finished. */
  typicalMs(circuit: string): number | undefined {
    return this.#typicalMs.get(circuit);
  }

  /**
   * Returns the progress from 0 to 1, rounded to two decimals. Returns undefined until the circuit's first
   * proof has finished.
   */
  of(circuit: string, runningMs: number): number | undefined {
    const typicalMs = this.#typicalMs.get(circuit);
    if (typicalMs === undefined) return undefined;
    const share = Math.min(runningMs / Math.max(typicalMs, 1), UNFINISHED_MAX);
    return Math.round(100 * share) / 100;
  }
}
