import { setMaxListeners } from "node:events";

/** Tracks a prover's unfinished work, so that closing the prover can stop it and wait for its cleanup. */
export class RunningWork {
  readonly #closing = new AbortController();
  readonly #running = new Set<Promise<unknown>>();
  /** Aborted when the prover closes. */
  readonly signal: AbortSignal = this.#closing.signal;

  constructor() {
    setMaxListeners(0, this.signal);
  }

  /** Calls `start` with a signal that follows both `signal` and the prover's. */
  run<Result>(signal: AbortSignal | undefined, start: (either: AbortSignal) => Promise<Result>) {
    const work = start(AbortSignal.any([signal ?? this.signal, this.signal]));
    this.#running.add(work);
    return work.finally(() => this.#running.delete(work));
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.allSettled(this.#running);
  }
}
