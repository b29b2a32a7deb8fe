/**
 * A submission never changes the deadline of an existing task, such as a duplicate or a parent. Instead, the
 * response warns the client if that deadline is earlier than the one it requested.
 */
import type { EarlierDeadline } from "../outcomes.ts";
import type { Instant } from "../records.ts";
import { RULE } from "../rules.ts";
import type { State } from "../state/state.ts";
import { hasEnded } from "../task-status.ts";

/**
 * Returns the earliest deadline among the open tasks in `taskIds`, if it is earlier than the requested
 * deadline.
 */
export function earlierDeadline(
  state: State,
  taskIds: readonly string[],
  requested: Instant = Number.POSITIVE_INFINITY,
): EarlierDeadline {
  if (state.rules < RULE.pipelinesActAsOne) return {};
  let earliest = requested;
  for (const [, task] of state.findTasks(taskIds.map((taskId) => ({ task_id: taskId }))))
    if (task?.deadline !== undefined && !hasEnded(task.status)) earliest = Math.min(earliest, task.deadline);
  return earliest < requested ? { earlier_deadline: earliest } : {};
}
