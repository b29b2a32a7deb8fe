/** The number of tasks that a cluster has accepted and ended in each minute and hour. No deletion lowers it, so a lower one shows a loss. */
import type { ExportLine } from "../../src/state-machine/export-format.ts";
import { SCALES, tasksIn } from "../../src/state-machine/state/work-history.ts";

interface Step {
  readonly tasks: number;
  /** From about this time on, the cluster no longer has the step. */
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

  /** @param now the log's time in this export */
  isBelow(earlier: WorkCounts, now: number): boolean {
    return [...earlier.#steps].some(
      ([key, { tasks, kept_until }]) => now < kept_until && (this.#steps.get(key)?.tasks ?? 0) < tasks,
    );
  }
}
