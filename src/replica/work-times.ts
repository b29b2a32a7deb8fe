/**
 * Histograms of queue wait and proving time. They use log entry timestamps, so every replica measures the
 * same values.
 */

import type { Applied } from "../protocol/rpc.ts";
import type { StateMachine } from "../state-machine/index.ts";
import type { Instant } from "../state-machine/records.ts";
import { DURATION_BOUNDS_MS } from "../state-machine/state/work-history.ts";
import { Histogram } from "../telemetry/histogram.ts";

export class WorkTimes {
  /** The time from when a task became eligible to when it was first leased. */
  readonly queueWait = new Histogram(DURATION_BOUNDS_MS);
  /** The time from granting a lease to accepting its proof, per circuit. */
  readonly proving = new Map<string, Histogram>();

  readonly #counted: number;

  /**
   * @param counted The last log index included in the stored metrics. Entries up to it may be replayed after
   *   a restart, and must not be counted twice.
   */
  constructor(counted: number) {
    this.#counted = counted;
  }

  observe(stateMachine: StateMachine, { index, outcome, replayed }: Applied, time: Instant): void {
    if (replayed || index <= this.#counted) return;
    if (outcome.type === "granted" || outcome.type === "registered" || outcome.type === "completed") {
      for (const { task_id, attempt, granted_at } of outcome.leases) {
        // Count only first attempts that this entry granted, because the outcome also lists earlier leases.
        if (attempt !== 1 || granted_at !== time) continue;
        const task = stateMachine.task(task_id);
        if (task !== undefined)
          this.queueWait.observe(time - Math.max(task.created_at, task.not_before ?? 0));
      }
    }
    if (outcome.type !== "completed" || outcome.duplicate) return;
    const task = stateMachine.task(outcome.task_id);
    if (task?.started_at === undefined) return;
    const times = this.proving.get(task.circuit) ?? new Histogram(DURATION_BOUNDS_MS);
    times.observe(time - task.started_at);
    this.proving.set(task.circuit, times);
  }
}
