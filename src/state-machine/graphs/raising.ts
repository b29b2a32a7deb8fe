/** An urgent task makes the tasks that it needs as urgent. Priorities only rise, so a repeated or late step does no harm. */
import type { TaskRecord } from "../records.ts";
import type { State } from "../state/state.ts";
import { hasEnded } from "../task-status.ts";

/** Raises an open task to this priority. Its ancestors follow in slices. */
export function raise(state: State, task: TaskRecord | undefined, priority: number): void {
  if (task === undefined || hasEnded(task.status) || task.priority >= priority) return;
  state.putTask({ ...task, priority }, task);
  if (task.status === "blocked") state.graphs.addStep("raised", task.task_id);
}
