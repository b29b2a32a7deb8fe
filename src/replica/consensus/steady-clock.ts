/**
 * A monotonic clock for measuring durations.
 *
 * workerd has no monotonic clock, so this one follows the wall clock and filters out jumps. A backward jump
 * is obvious at the next reading. A forward jump can be detected only while the replica's timer is running,
 * as an unusually long gap between readings. A paused process looks the same, so we cap the gap instead of
 * ignoring it.
 *
 * Readings are meaningless outside this instance, so they are never stored or sent.
 */

/**
 * The largest backward clock jump that an instance tolerates without restarting. workerd orders timers by the
 * wall clock, so such a jump delays every pending timer by the same amount.
 */
export const STEP_BACK_MS_MAX = 2_000;
/**
 * The same limit for a local cluster. It is higher because WSL sets the clock back by a few seconds about
 * twice a minute.
 */
export const LOCAL_STEP_BACK_MS_MAX = 10_000;

export interface SteadyClockOptions {
  /** The longest time that can pass between two readings; infinite while no timer runs. */
  readonly gap_ms: () => number;
  /** Called when the wall clock jumps back by more than {@link STEP_BACK_MS_MAX}. */
  readonly wentBack: (ms: number) => void;
}

export class SteadyClock {
  readonly #options: SteadyClockOptions;
  #wall = Date.now();
  #now = this.#wall;

  constructor(options: SteadyClockOptions) {
    this.#options = options;
  }

  read(): number {
    const wall = Date.now();
    const passedMs = wall - this.#wall;
    this.#wall = wall;
    if (passedMs > 0) this.#now += Math.min(passedMs, this.#options.gap_ms());
    else if (passedMs < -STEP_BACK_MS_MAX) this.#options.wentBack(-passedMs);
    return this.#now;
  }
}
