/**
 * The time that the Raft core is told. A replica that was itself held up (a busy isolate, a long computation) cannot tell
 * whether its peers were silent: their messages wait in its inbox. So the time by which its timer ran late is left out at
 * first, and added at a tenth of the pace. Only elections depend on it, reads and commits do not.
 */
const CATCH_UP_PACE = 0.1;

export interface RaftClockOptions {
  /** Instants in milliseconds that never go backwards. */
  readonly now: () => number;
  /** When the replica's timer is due; undefined if it is not set. */
  readonly due: () => number | undefined;
  /** A timer may be late by this much before the replica counts as held up. */
  readonly tolerance_ms: number;
}

export class RaftClock {
  readonly #options: RaftClockOptions;
  /** Time that this clock has left out and not added yet. */
  #left_out_ms = 0;
  #readAt = 0;

  constructor(options: RaftClockOptions) {
    this.#options = options;
  }

  read(): number {
    const now = this.#options.now();
    const due = this.#options.due();
    if (due === undefined) {
      // Without a timer no timeout is running.
      this.#left_out_ms = 0;
    } else {
      const late_ms = now - this.#left_out_ms - due;
      if (late_ms > this.#options.tolerance_ms) this.#left_out_ms += late_ms;
      else this.#left_out_ms = Math.max(0, this.#left_out_ms - (now - this.#readAt) * CATCH_UP_PACE);
    }
    this.#readAt = now;
    return now - Math.ceil(this.#left_out_ms);
  }
}
