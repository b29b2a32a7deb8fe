/**
 * Priority inheritance: a task passes its priority to the tasks that it depends on. Priorities only increase,
 * so duplicate or late steps are harmless.
 */
import type { TaskRecord } from "../records.ts";
import type { State } from "../state/state.ts";
import { hasEnded } from "../task-status.ts";

/** Raises an open task to this priority, and queues a step to do the same for its ancestors. */
export function raisePriority(state: State, task: TaskRecord | undefined, priority: number): void {
  if (task === undefined || hasEnded(task.status) || task.priority >= priority) return;
  state.putTask({ ...task, priority }, task);
  if (task.status === "blocked") state.graphs.addStep("raised", task.task_id);
}
