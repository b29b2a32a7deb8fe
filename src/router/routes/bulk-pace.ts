/**
 * Chooses the size of a bulk action's log entries and the delay between them, because applying an entry
 * blocks other writes.
 *
 * We use the fastest entry as an estimate of an ordinary write, and size the others to take two or three
 * times as long. Entries therefore stay small if the replicas share a machine, and grow if network latency
 * dominates.
 */

const TASKS_MIN = 10;
const TASKS_MAX = 500;
/**
 * How many entries to send at the minimum size before adapting, because a single one could be slow by chance.
 */
const FIRST_ENTRIES = 3;
/** A floor for the fastest time, because the clock has only millisecond resolution. */
const FASTEST_MS_MIN = 2;

export class BulkPace {
  /** How many tasks the next entry may change. */
  tasks = TASKS_MIN;
  /**
   * The delay before the next entry. It matches the time that the replicas spent on the last one, which
   * leaves half of their time for other work.
   */
  pause_ms = 0;
  #fastestMs = Number.POSITIVE_INFINITY;
  #entries = 0;

  took(ms: number): void {
    this.#fastestMs = Math.max(Math.min(this.#fastestMs, ms), FASTEST_MS_MIN);
    const fastest = this.#fastestMs;
    // Cap the delay, because a very slow entry probably ran into an election or a checkpoint.
    this.pause_ms = Math.min(Math.max(ms - fastest, 0), 4 * fastest);
    if (++this.#entries < FIRST_ENTRIES) return;
    const factor = ms < 2 * fastest ? 1.5 : ms > 3 * fastest ? 0.8 : 1;
    this.tasks = Math.min(Math.max(Math.round(this.tasks * factor), TASKS_MIN), TASKS_MAX);
  }
}
