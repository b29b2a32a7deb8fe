/**
 * Groups task statuses into phases. The groups are derived from the state machine's status table, so they
 * pick up new statuses automatically.
 */
import { isPrefetched } from "../../../api/task-times.ts";
import type { TaskView } from "../../../api/tasks.ts";
import {
  type EndedStatus,
  isQueued,
  statusesIn,
  type TaskPhase,
  type TaskStatus,
} from "../../../state-machine/task-status.ts";

/** Comma-separated values for the `status` filter. */
export const WAITING = statusesIn("waiting").filter(isQueued).join();
export const PROVING = statusesIn("leased").join();

export const endings: Readonly<
  Record<EndedStatus, { readonly title: string; readonly tone: "accent" | "failed" | "muted" }>
> = {
  completed: { title: "Completed", tone: "accent" },
  failed: { title: "Failed", tone: "failed" },
  cancelled: { title: "Cancelled", tone: "muted" },
  expired: { title: "Expired", tone: "failed" },
};

export function countIn(phase: TaskPhase, tasks: Partial<Readonly<Record<TaskStatus, number>>> = {}): number {
  // Exclude blocked tasks, which are waiting for their parents rather than for a worker.
  return statusesIn(phase)
    .filter((status) => phase !== "waiting" || isQueued(status))
    .reduce((sum, status) => sum + (tasks[status] ?? 0), 0);
}

type Leased = Pick<TaskView, "waiting" | "progress" | "started_at" | "prefetched">;

/**
 * Guesses which leased tasks are actually occupying the slots. A worker doesn't report that a task is waiting
 * until its next heartbeat, so we prefer tasks that have reported progress, and then the oldest.
 */
export function inSlots<Task extends Leased>(leased: readonly Task[], slots: number): readonly Task[] {
  const rank = (task: Leased): number =>
    isPrefetched(task) || task.waiting?.for === "delivery" ? 2 : Number(task.progress === undefined);
  const since = ({ started_at = "" }: Leased): number => Date.parse(started_at) || 0;
  return leased.toSorted((a, b) => rank(a) - rank(b) || since(a) - since(b)).slice(0, slots);
}
