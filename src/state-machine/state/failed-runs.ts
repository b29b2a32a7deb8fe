/**
 * Remembers the tasks of each circuit that have failed since its last proof, even if they are deleted.
 * `queries/blame.ts` judges circuits by these runs, and no command depends on them.
 */
import {
  blamedBy,
  type EndedEntry,
  type FailedRun,
  type Instant,
  type MetaRecord,
  type TaskRecord,
} from "../records.ts";
import type { BucketQueue } from "./bucket-queue.ts";

/** How many failed tasks a run keeps, which is as many as it takes to blame any circuit. */
export const RUN_TASKS_MAX = 20;
/** How long a failure counts. */
export const WINDOW_MS = 24 * 3_600_000;
const CIRCUITS_MAX = 100;
/** How many finished tasks `rebuildOnce` reads. */
const REBUILT_MAX = 200;

interface FinishedTasks {
  readonly ended: BucketQueue<EndedEntry>;
  task(taskId: string): TaskRecord | undefined;
}

export class FailedRuns {
  /** The circuit with the latest failure comes last. */
  readonly byCircuit: Map<string, FailedRun>;
  #isRebuilt = false;

  constructor(stored: MetaRecord["failed_runs"]) {
    this.byCircuit = new Map(stored);
  }

  /**
   * The first call replaces the runs with those that the latest finished tasks show. Call it only from a query,
   * because a damaged record would otherwise stop the replica.
   */
  rebuildOnce(state: FinishedTasks): void {
    if (this.#isRebuilt) return;
    this.#isRebuilt = true;
    this.byCircuit.clear();
    for (const { entry } of Iterator.from(state.ended.newest()).take(REBUILT_MAX).toArray().reverse()) {
      if (entry.status !== "failed" && this.byCircuit.size === 0) continue;
      const task = state.task(entry.task_id);
      if (task !== undefined) this.statusChanged(task, task.completed_at ?? entry.at);
      // A deleted proof may have ended any circuit's run.
      else if (entry.status === "completed") this.byCircuit.clear();
    }
  }

  statusChanged(task: TaskRecord, now: Instant): void {
    const { circuit, status, failed_parent, sequence, worker_id = "" } = task;
    for (const [name, tasks] of this.byCircuit) {
      if (tasks.some(({ at }) => now - at < WINDOW_MS)) break;
      this.byCircuit.delete(name);
    }
    if (status === "completed") this.byCircuit.delete(circuit);
    if (status !== "failed" || failed_parent !== undefined) return;
    const tasks = this.byCircuit.get(circuit) ?? [];
    const blames = blamedBy(task.error);
    // A task that fails again after a retry counts only once.
    const others = tasks.filter((one) => one.sequence !== sequence);
    const latest = [...others, { sequence, at: now, worker_id, ...(blames && { blames }) }];
    this.byCircuit.delete(circuit);
    this.byCircuit.set(circuit, latest.slice(-RUN_TASKS_MAX));
    const [oldest = ""] = this.byCircuit.keys();
    if (this.byCircuit.size > CIRCUITS_MAX) this.byCircuit.delete(oldest);
  }
}
