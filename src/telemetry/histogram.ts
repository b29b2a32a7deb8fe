/** A Prometheus histogram of durations. */

/** The default bucket bounds, suitable for request durations. */
const REQUEST_BOUNDS_MS = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000] as const;

export class Histogram {
  readonly #boundsMs: readonly number[];
  readonly #counts: number[];
  #count = 0;
  #sumMs = 0;

  constructor(
    boundsMs: readonly number[] = REQUEST_BOUNDS_MS,
    [count = 0, sumMs = 0, ...counts]: readonly number[] = [],
  ) {
    this.#boundsMs = boundsMs;
    this.#counts = boundsMs.map((_, at) => counts[at] ?? 0);
    this.#count = count;
    this.#sumMs = sumMs;
  }

  /**
   * The histogram's state, in the form that the constructor accepts. Add two of these element by element to
   * merge them.
   */
  get values(): readonly number[] {
    return [this.#count, this.#sumMs, ...this.#counts];
  }

  observe(ms: number): void {
    this.#count++;
    this.#sumMs += ms;
    for (let at = 0; at < this.#boundsMs.length; at++)
      if (ms <= (this.#boundsMs[at] as number)) this.#counts[at] = (this.#counts[at] ?? 0) + 1;
  }

  /** Cumulative counts by upper bound in seconds, the last one `+Inf`. */
  get buckets(): readonly (readonly [le: string, count: number])[] {
    const bounded = this.#boundsMs.map(
      (bound, at) => [String(bound / 1_000), this.#counts[at] ?? 0] as const,
    );
    return [...bounded, ["+Inf", this.#count]];
  }

  get count(): number {
    return this.#count;
  }

  get sum_s(): number {
    return this.#sumMs / 1_000;
  }
}
