/** Limits how many requests hold a large buffer at a time. */

/** The runtime drops a request whose client disconnects, with its timers, and runs no `finally` for it. */
const ABANDONED_MS = 30_000;

export class Places {
  readonly #max: number;
  readonly #taken = new Set<{ renewed_at: number }>();

  constructor(max: number) {
    this.#max = max;
  }

  /** Returns undefined, and does not begin the work, if all places are taken. */
  run<Value>(work: () => Promise<Value>): Promise<Value> | undefined {
    for (const other of this.#taken)
      if (Math.abs(Date.now() - other.renewed_at) > ABANDONED_MS) this.#taken.delete(other);
    if (this.#taken.size >= this.#max) return undefined;
    const place = { renewed_at: Date.now() };
    this.#taken.add(place);
    const renewing = setInterval(() => Object.assign(place, { renewed_at: Date.now() }), ABANDONED_MS / 3);
    return work().finally(() => {
      clearInterval(renewing);
      this.#taken.delete(place);
    });
  }
}
