/**
 * The clock that drives the Raft core's timeouts.
 *
 * If this replica stalls, for example on a long computation, its peers may look unresponsive when their
 * messages are really just waiting to be read. So when our timer fires late, we hide the delay from Raft, and
 * then run 10% fast to catch up. This affects only elections, and not reads or commits.
 */
const CATCH_UP_RATE = 0.1;

export interface RaftClockOptions {
  /** A monotonic clock, in milliseconds. */
  readonly now: () => number;
  /** When the replica's timer is due; undefined if it is not set. */
  readonly due: () => number | undefined;
  /** How late a timer can fire before we consider the replica to have stalled. */
  readonly tolerance_ms: number;
}

export class RaftClock {
  readonly #options: RaftClockOptions;
  /** How far this clock is currently behind, because of stalls that it has hidden. */
  #lagMs = 0;
  #readAt = 0;

  constructor(options: RaftClockOptions) {
    this.#options = options;
  }

  read(): number {
    const now = this.#options.now();
    const due = this.#options.due();
    if (due === undefined) {
      // No timeouts are running, so it is safe to catch up immediately.
      this.#lagMs = 0;
    } else {
      const lateMs = now - this.#lagMs - due;
      if (lateMs > this.#options.tolerance_ms) this.#lagMs += lateMs;
      else this.#lagMs = Math.max(0, this.#lagMs - (now - this.#readAt) * CATCH_UP_RATE);
    }
    this.#readAt = now;
    return now - Math.ceil(this.#lagMs);
  }
}
