/** Runs concurrent jobs one step at a time, in an order that a seed determines. */

export class Scheduler {
  readonly #paused: (() => void)[] = [];
  #stepEnded = Promise.withResolvers<void>();
  #state: number;

  constructor(seed: number) {
    this.#state = seed;
  }

  get jobs(): number {
    return this.#paused.length;
  }

  /** Returns a number below `limit`, from a linear congruential generator's high bits. */
  below(limit: number): number {
    this.#state = (Math.imul(this.#state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.#state / 2 ** 32) * limit);
  }

  /** Removes a random item from a list, and returns it. */
  take<Item>(items: Item[]): Item | undefined {
    return items.splice(this.below(items.length), 1)[0];
  }

  /** Ends the running job's step, and resolves when it may take its next one. */
  readonly pause = (): Promise<void> =>
    new Promise((resume) => {
      this.#paused.push(resume);
      this.#stepEnded.resolve();
    });

  /** Ends the running job here, as the platform can, without running its `finally` blocks. */
  die(): Promise<never> {
    this.#stepEnded.resolve();
    return new Promise(() => {});
  }

  start(job: () => Promise<unknown>): void {
    this.pause()
      .then(job)
      .then(
        () => this.#stepEnded.resolve(),
        (error) => this.#stepEnded.reject(error),
      );
  }

  /** Runs one job until it pauses or ends. */
  async step(): Promise<void> {
    if (this.jobs === 0) return;
    this.#stepEnded = Promise.withResolvers();
    this.take(this.#paused)?.();
    await this.#stepEnded.promise;
  }

  async drain(): Promise<void> {
    while (this.jobs > 0) await this.step();
  }
}
