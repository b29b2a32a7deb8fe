/**
 * Estimates the progress of a proof, because snarkjs does not report it: the elapsed time divided by the recent duration of
 * proofs of the same circuit. It stays below 1 until the proof is finished.
 */
const WEIGHT_OF_LATEST = 0.3;
const UNFINISHED_MAX = 0.95;

export class Progress {
  readonly #typical_ms = new Map<string, number>();

  /** Records the duration of a proof of this circuit. */
  took(circuit: string, duration_ms: number): void {
    const before = this.#typical_ms.get(circuit) ?? duration_ms;
    this.#typical_ms.set(circuit, before + WEIGHT_OF_LATEST * (duration_ms - before));
  }

  /**
   * Returns the progress from 0 to 1, rounded to two decimals. Returns undefined until the circuit's first
   * proof has finished.
   */
  of(circuit: string, running_ms: number): number | undefined {
    const typical_ms = this.#typical_ms.get(circuit);
    if (typical_ms === undefined) return undefined;
    const share = Math.min(running_ms / Math.max(typical_ms, 1), UNFINISHED_MAX);
    return Math.round(100 * share) / 100;
  }
}
