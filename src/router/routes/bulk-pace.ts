/**
 * The size of a bulk action's log entries, and the pauses between them. Other writes wait while an entry is applied. The fastest
 * entry shows how long an ordinary write takes, and the others are kept at two or three times that. So they are small where the
 * replicas share a machine, and large where the network takes most of the time.
 */

const TASKS_MIN = 10;
const TASKS_MAX = 500;
/** This many entries have the smallest size, because a single one may be slow by chance. */
const FIRST_ENTRIES = 3;
/** The clock has no finer steps than milliseconds. */
const FASTEST_MS_MIN = 2;

export class BulkPace {
  /** How many tasks the next entry may change. */
  tasks = TASKS_MIN;
  /** The pause before the next entry is as long as the replicas have worked on the last one, which leaves them half of their time. */
  pause_ms = 0;
  #fastest_ms = Number.POSITIVE_INFINITY;
  #entries = 0;

  took(ms: number): void {
    this.#fastest_ms = Math.max(Math.min(this.#fastest_ms, ms), FASTEST_MS_MIN);
    const fastest = this.#fastest_ms;
    // An entry that took very long has met an election or a checkpoint.
    this.pause_ms = Math.min(Math.max(ms - fastest, 0), 4 * fastest);
    if (++this.#entries < FIRST_ENTRIES) return;
    const factor = ms < 2 * fastest ? 1.5 : ms > 3 * fastest ? 0.8 : 1;
    this.tasks = Math.min(Math.max(Math.round(this.tasks * factor), TASKS_MIN), TASKS_MAX);
  }
}
