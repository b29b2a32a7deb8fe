/**
 * Reports which tasks in a list have finished. Open tasks are in memory, so only the tasks in the response
 * are read from disk.
 */
import { maySee } from "../owners.ts";
import { PageBuilder } from "../page-builder.ts";
import { isFullRecord } from "../record-store.ts";
import type { State } from "../state/state.ts";
import { hasEnded } from "../task-status.ts";
import type { EndedTasks, Query, TaskView } from "../views.ts";
import { taskView } from "./tasks-and-workers.ts";

type EndedQuery = Extract<Query, { readonly type: "ended-tasks" }>;

export function endedTasks(state: State, { task_ids, limit, by }: EndedQuery): EndedTasks {
  const page = new PageBuilder<TaskView>(limit);
  const notFound: string[] = [];
  for (const [{ task_id }, found] of state.findTasks(task_ids.map((taskId) => ({ task_id: taskId })))) {
    const task = found && maySee(found, by) ? found : undefined;
    if (task !== undefined && !(isFullRecord(task) && hasEnded(task.status))) continue;
    const full = page.items.length + notFound.length >= limit;
    if (full || (task !== undefined && !page.add(taskView(task, by))))
      return { ended: page.items, not_found: notFound, more: true };
    if (task === undefined) notFound.push(task_id);
  }
  return { ended: page.items, not_found: notFound, more: false };
}
