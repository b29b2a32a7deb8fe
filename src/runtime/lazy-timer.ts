/**
 * A timer that can be stopped and reset without calling `clearTimeout`.
 *
 * workerd leaks 256 bytes per cleared timer until the request or Durable Object ends, and a replica runs for
 * months. So we always let native timers fire. We keep them short, and reuse a running one when the deadline
 * moves later.
 */
import { runAfter, wholeMs } from "./timers.ts";

/**
 * The maximum duration of a native timer, which limits how long one can keep the Durable Object in memory
 * after `stop`.
 */
export const SLICE_MS = 1_000;

export class LazyTimer {
  readonly #run: () => void;
  /** The times at which the pending native timers will fire. */
  readonly #running = new Set<number>();
  #wanted: { readonly since: number; readonly due: number } | undefined;

  constructor(run: () => void) {
    this.#run = run;
  }

  get isSet(): boolean {
    return this.#wanted !== undefined;
  }

  /** Schedules the callback to run in `ms`, replacing any previous deadline. */
  set(ms: number): void {
    const now = Date.now();
    this.#wanted = { since: now, due: now + ms };
    const sliceMs = wholeMs(Math.min(ms, SLICE_MS));
    const at = now + sliceMs;
    for (const running of this.#running) if (running <= at) return;
    this.#running.add(at);
    runAfter(sliceMs, () => this.#fired(at));
  }

  stop(): void {
    this.#wanted = undefined;
  }

  #fired(at: number): void {
    this.#running.delete(at);
    if (this.#wanted === undefined) return;
    const { since, due } = this.#wanted;
    // This timer was started before the clock was set back. A newer timer covers the current deadline.
    if (at > since + SLICE_MS) return;
    // A forward jump of the clock must not cut a long wait short, so assume that this timer fired at most one
    // slice late.
    const earliest = Math.max(at, since);
    const leftMs = due - Math.min(Math.max(earliest, Date.now()), earliest + SLICE_MS);
    this.#wanted = undefined;
    if (leftMs > 0) this.set(leftMs);
    else this.#run();
  }
}
