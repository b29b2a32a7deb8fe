/** A non-blocking semaphore that limits how many requests can hold a large buffer at once. */
import { Permit } from "./permit.ts";

/** How long a permit lasts without being renewed. One verification can block the thread for many seconds. */
const ABANDONED_MS = 30_000;

export class BufferSemaphore {
  readonly #max: number;
  readonly #taken = new Set<Permit>();

  constructor(max: number) {
    this.#max = max;
  }

  /** Runs `work` if a permit is available. Otherwise returns undefined without starting it. */
  run<Value>(work: () => Promise<Value>): Promise<Value> | undefined {
    for (const other of this.#taken) if (other.idleMs(Date.now()) > ABANDONED_MS) this.#taken.delete(other);
    if (this.#taken.size >= this.#max) return undefined;
    const permit = new Permit();
    this.#taken.add(permit);
    permit.keepRenewing();
    return work().finally(() => {
      permit.end();
      this.#taken.delete(permit);
    });
  }
}
