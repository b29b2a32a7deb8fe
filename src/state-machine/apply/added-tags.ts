/**
 * Adds the tags of a duplicate submission to the existing task, so that searching for a run's tag finds all
 * of its tasks.
 */
import type { TaskRecord } from "../records.ts";
import type { State } from "../state/state.ts";

/**
 * The maximum number of tags per task, which matches the limit for one submission. We drop the oldest tags
 * first, because users usually search for their latest run.
 */
const TAGS_MAX = 16;

export function addTags(state: State, taskId: string, given: TaskRecord["tags"]): void {
  const task = given && state.task(taskId);
  if (given === undefined || task === undefined) return;
  const { tags = [] } = task;
  if (given.every((tag) => tags.includes(tag))) return;
  const all = [...new Set([...tags.filter((tag) => !given.includes(tag)), ...given])];
  state.putTask({ ...task, tags: all.slice(-TAGS_MAX) }, task);
}
