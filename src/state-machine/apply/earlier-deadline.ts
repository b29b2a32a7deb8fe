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
 * Returns the earliest deadline among the open tasks in `task_ids`, if it is earlier than the requested
 * deadline.
 */
export function earlierDeadline(
  state: State,
  task_ids: readonly string[],
  asked: Instant = Number.POSITIVE_INFINITY,
): EarlierDeadline {
  if (state.rules < RULE.pipelinesActAsOne) return {};
  let earliest = asked;
  for (const [, task] of state.findTasks(task_ids.map((task_id) => ({ task_id }))))
    if (task?.deadline !== undefined && !hasEnded(task.status)) earliest = Math.min(earliest, task.deadline);
  return earliest < asked ? { earlier_deadline: earliest } : {};
}
