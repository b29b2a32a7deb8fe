/** A simulated process's clock, with its own offset and drift, and a single timer. */
import type { Environment } from "./environment.ts";

export class LocalClock {
  readonly #environment: Environment;
  readonly #pace: number;
  #offset: number;
  /** When the timer fires, in the simulation's global time. */
  #ringsAt = Number.POSITIVE_INFINITY;

  constructor(environment: Environment, name: string) {
    const random = environment.randomFor(`clock of ${name}`);
    this.#environment = environment;
    this.#offset = random.between(0, 10_000);
    this.#pace = 1 + environment.knobs.drift * random.next();
  }

  get now(): number {
    const time = this.#offset + this.#environment.schedule.now * this.#pace;
    return this.#environment.knobs.wholeMilliseconds ? Math.floor(time) : time;
  }

  /** Moves the clock by `by` milliseconds, which may be negative. */
  jump(by: number): void {
    this.#offset += by;
    this.disarm();
  }

  /** Calls `ring` when this clock reaches `due`. Does nothing if an earlier timer is already set. */
  arm(due: number, ring: () => void): void {
    const { schedule, knobs } = this.#environment;
    const shown = knobs.wholeMilliseconds ? Math.ceil(due) : due;
    // Add a tiny margin, so that rounding in the division can't make the timer fire early.
    const at = Math.max((shown - this.#offset) / this.#pace + 1e-6, schedule.now);
    if (this.#ringsAt <= at) return;
    this.#ringsAt = at;
    schedule.at(at, () => {
      if (this.#ringsAt !== at) return;
      this.disarm();
      ring();
    });
  }

  disarm(): void {
    this.#ringsAt = Number.POSITIVE_INFINITY;
  }
}
