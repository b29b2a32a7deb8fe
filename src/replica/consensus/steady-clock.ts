/**
 * The clock by which a replica measures durations. workerd has no monotonic clock, so this one follows the wall clock and leaves
 * its steps out. A step back shows at the next reading. A step forward shows only while the replica's timer runs, as a gap between
 * two readings. A pause of the process looks the same, so the first part of the gap counts.
 *
 * Its instants mean nothing to another instance: they are neither stored nor sent.
 */

/**
 * workerd orders timers by the wall clock, so a step back delays every pending timer by as much. After a longer step than this, the
 * instance has to start anew.
 */
export const STEP_BACK_MS_MAX = 2_000;
/** A local cluster accepts a longer delay, because WSL steps the clock back by a few seconds about twice a minute. */
export const LOCAL_STEP_BACK_MS_MAX = 10_000;

export interface SteadyClockOptions {
  /** The longest time that can pass between two readings; infinite while no timer runs. */
  readonly gap_ms: () => number;
  /** The wall clock went back by more than {@link STEP_BACK_MS_MAX}. */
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
    const passed_ms = wall - this.#wall;
    this.#wall = wall;
    if (passed_ms > 0) this.#now += Math.min(passed_ms, this.#options.gap_ms());
    else if (passed_ms < -STEP_BACK_MS_MAX) this.#options.wentBack(-passed_ms);
    return this.#now;
  }
}
