/**
 * Many timeouts on one timer. The runtime runs the timers of an object one after the other, each in a turn of its own. A thousand
 * that are due together would hold up each other, and the replica's heartbeat, for seconds.
 */
import { LazyTimer } from "../../runtime/lazy-timer.ts";

/** The timer fires at most once in this time, and ends all that are due. */
const PERIOD_MS = 50;

interface Timeout {
  readonly at: number;
  readonly end: () => void;
}

export class Timeouts {
  readonly #pending = new Set<Timeout>();
  readonly #timer = new LazyTimer(() => this.#fire());
  #due = Number.POSITIVE_INFINITY;

  /** Calls `end` after `ms` or a little later. Returns a function that cancels this. */
  add(ms: number, end: () => void): () => void {
    const timeout = { at: Date.now() + ms, end };
    this.#pending.add(timeout);
    if (timeout.at <= this.#due - PERIOD_MS) this.#arm(timeout.at);
    return () => {
      this.#pending.delete(timeout);
      // A timer would keep the object in memory.
      if (this.#pending.size === 0) this.#arm(Number.POSITIVE_INFINITY);
    };
  }

  #arm(due: number): void {
    this.#due = due;
    if (due === Number.POSITIVE_INFINITY) this.#timer.stop();
    else this.#timer.set(due - Date.now());
  }

  #fire(): void {
    const now = Math.max(this.#due, Date.now());
    let next = Number.POSITIVE_INFINITY;
    for (const timeout of this.#pending) {
      if (timeout.at > now) next = Math.min(next, timeout.at);
      else if (this.#pending.delete(timeout)) timeout.end();
    }
    this.#arm(this.#pending.size === 0 ? Number.POSITIVE_INFINITY : Math.max(next, now + PERIOD_MS));
  }
}
