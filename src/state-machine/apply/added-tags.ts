/** A duplicate gives its tags to the task that answers it, so that a run finds all of its tasks by its tag. */
import type { TaskRecord } from "../records.ts";
import type { State } from "../state/state.ts";

/** A task keeps as many tags as one submission may have. The oldest are dropped, because users look for the newest run. */
const TAGS_MAX = 16;

export function addTags(state: State, task_id: string, given: TaskRecord["tags"]): void {
  const task = given && state.task(task_id);
  if (given === undefined || task === undefined) return;
  const { tags = [] } = task;
  if (given.every((tag) => tags.includes(tag))) return;
  const all = [...new Set([...tags.filter((tag) => !given.includes(tag)), ...given])];
  state.putTask({ ...task, tags: all.slice(-TAGS_MAX) }, task);
}
