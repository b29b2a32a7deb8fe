/**
 * Tracks how many tasks a cluster accepted and finished in each minute and hour. Deleting tasks doesn't
 * reduce these counts, so a decrease between exports indicates data loss.
 */
import type { ExportLine } from "../../src/state-machine/export-format.ts";
import { SCALES, tasksIn } from "../../src/state-machine/state/work-history.ts";

interface Step {
  readonly tasks: number;
  /** Roughly when the cluster drops this interval from its history. */
  readonly kept_until: number;
}

export class WorkCounts {
  readonly #steps = new Map<string, Step>();

  add(line: ExportLine): void {
    if (line.type !== "history") return;
    const { step, steps } = line.record;
    const { step_ms, kept } = SCALES[step];
    for (const { number, circuits } of steps) {
      const tasks = circuits.reduce((sum, [, counts]) => sum + tasksIn(counts), 0);
      this.#steps.set(`${step} ${number}`, { tasks, kept_until: (number + kept - 1) * step_ms });
    }
  }

  /**
   * Checks whether any interval that should still be retained has a lower count than in `earlier`.
   * @param now This export's `applied_time`.
   */
  isBelow(earlier: WorkCounts, now: number): boolean {
    return [...earlier.#steps].some(
      ([key, { tasks, kept_until }]) => now < kept_until && (this.#steps.get(key)?.tasks ?? 0) < tasks,
    );
  }
}
