/** Groups of statuses, taken from the table of the state machine so that a new status belongs to its group everywhere. */
import {
  type EndedStatus,
  statusesIn,
  type TaskPhase,
  type TaskStatus,
} from "../../../state-machine/task-status.ts";

/** Values of the filter `status`. */
export const WAITING = statusesIn("waiting").join();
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
  return statusesIn(phase).reduce((sum, status) => sum + (tasks[status] ?? 0), 0);
}
