/** A non-blocking semaphore that limits how many requests can hold a large buffer at once. */
import { startInterval } from "../../runtime/timers.ts";

/**
 * A permit expires if it isn't renewed for this long. When a client disconnects, the runtime drops its
 * request and timers without running `finally` blocks.
 */
const ABANDONED_MS = 30_000;

export class BufferSemaphore {
  readonly #max: number;
  readonly #taken = new Set<{ renewed_at: number }>();

  constructor(max: number) {
    this.#max = max;
  }

  /** Runs `work` if a permit is available. Otherwise returns undefined without starting it. */
  run<Value>(work: () => Promise<Value>): Promise<Value> | undefined {
    for (const other of this.#taken)
      if (Math.abs(Date.now() - other.renewed_at) > ABANDONED_MS) this.#taken.delete(other);
    if (this.#taken.size >= this.#max) return undefined;
    const permit = { renewed_at: Date.now() };
    this.#taken.add(permit);
    const stopRenewing = startInterval(ABANDONED_MS / 3, () =>
      Object.assign(permit, { renewed_at: Date.now() }),
    );
    return work().finally(() => {
      stopRenewing();
      this.#taken.delete(permit);
    });
  }
}
