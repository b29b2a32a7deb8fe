/** A set of named counters. A counter is removed when it reaches zero. */
export class Tally {
  readonly #counts = new Map<string, number>();

  get names(): readonly string[] {
    return [...this.#counts.keys()];
  }

  get(name: string): number {
    return this.#counts.get(name) ?? 0;
  }

  add(name: string, delta: number): void {
    const count = this.get(name) + delta;
    if (count === 0) this.#counts.delete(name);
    else this.#counts.set(name, count);
  }
}
