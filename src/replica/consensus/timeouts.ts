/**
 * Multiplexes many timeouts onto one timer. The runtime runs a Durable Object's timers sequentially, one per
 * event loop turn, so a thousand timers that expired together would delay each other and the Raft heartbeat
 * by several seconds.
 */
import { LazyTimer } from "../../runtime/lazy-timer.ts";

/** The timer's resolution. It fires at most once per period, and runs all expired timeouts. */
const PERIOD_MS = 50;

interface Timeout {
  readonly at: number;
  readonly end: () => void;
}

export class Timeouts {
  readonly #pending = new Set<Timeout>();
  readonly #timer = new LazyTimer(() => this.#fire());
  #due = Number.POSITIVE_INFINITY;

  /** Calls `end` after `ms` or slightly later. Returns a function that cancels the timeout. */
  add(ms: number, end: () => void): () => void {
    const timeout = { at: Date.now() + ms, end };
    this.#pending.add(timeout);
    if (timeout.at <= this.#due - PERIOD_MS) this.#arm(timeout.at);
    return () => {
      this.#pending.delete(timeout);
      // Stop the timer when nothing is pending, because it would prevent the object from being evicted.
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
