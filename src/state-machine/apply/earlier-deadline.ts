/** A submission never changes the deadline of a task that exists, so its answer says if that deadline can fail it early. */
import type { EarlierDeadline } from "../outcomes.ts";
import type { Instant } from "../records.ts";
import { RULE } from "../rules.ts";
import type { State } from "../state/state.ts";
import { hasEnded } from "../task-status.ts";

/** Finds the earliest deadline of those tasks that are open, if it is before the one that was asked for. */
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
