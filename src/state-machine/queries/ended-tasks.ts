/**
 * Reports which tasks in a list have finished. Open tasks are in memory, so only the tasks in the response
 * are read from disk.
 */
import { maySee } from "../owners.ts";
import { PageBuilder } from "../page-builder.ts";
import { isWhole } from "../record-store.ts";
import type { State } from "../state/state.ts";
import { hasEnded } from "../task-status.ts";
import type { EndedTasks, Query, TaskView } from "../views.ts";
import { taskView } from "./tasks-and-workers.ts";

type EndedQuery = Extract<Query, { readonly type: "ended-tasks" }>;

export function endedTasks(state: State, { task_ids, limit, by }: EndedQuery): EndedTasks {
  const page = new PageBuilder<TaskView>(limit);
  const not_found: string[] = [];
  for (const [{ task_id }, found] of state.findTasks(task_ids.map((task_id) => ({ task_id })))) {
    const task = found && maySee(found, by) ? found : undefined;
    if (task !== undefined && !(isWhole(task) && hasEnded(task.status))) continue;
    const full = page.items.length + not_found.length >= limit;
    if (full || (task !== undefined && !page.add(taskView(task, by))))
      return { ended: page.items, not_found, more: true };
    if (task === undefined) not_found.push(task_id);
  }
  return { ended: page.items, not_found, more: false };
}
