/** A retry also retries the ancestors that ended without a result. The nearest are retried at once, and the others in slices. */

import { parentIds } from "../graph-records.ts";
import type { Refused } from "../outcomes.ts";
import { refused } from "../outcomes.ts";
import type { TaskRecord } from "../records.ts";
import { RELATIVE_BYTES } from "../state/graph-register.ts";
import type { State } from "../state/state.ts";
import { CHANGED_STATEMENT_BYTES } from "../state/statement-bytes.ts";
import { retry } from "../state/task-lifecycle.ts";
import { afterParents, failedThrough, failedWith, lacksResult, relative } from "./blocking.ts";

/** The most tasks whose parents one slice reads. */
const SLICE_TASKS = 200;

/** Why a task that has ended cannot be opened again; undefined if it can. */
export type RetryRefusal = (state: State, task: TaskRecord) => Refused | undefined;

interface Obstacle {
  readonly task_id: string;
  readonly detail: string;
}

interface Plan {
  /** The task and its nearest ancestors to retry. Their parents are among them or in `later`, or are open or completed. */
  readonly tasks: readonly TaskRecord[];
  /** The ancestors that a later slice retries. Only ids are kept, because the records of 256 parents can fill the memory. */
  readonly later: ReadonlySet<string>;
}

/** @param seen the `sequence` of each task that was read */
function parentsToRetry(
  state: State,
  task: TaskRecord,
  seen: Map<string, number>,
  refusalOf: RetryRefusal,
): readonly string[] | Obstacle {
  const parents: string[] = [];
  for (const task_id of parentIds(task)) {
    if ((seen.get(task_id) ?? task.sequence) < task.sequence) continue;
    const parent = relative(state, task_id);
    // An imported line can name a younger task, which does not count it as a child.
    if (parent === undefined || parent.sequence >= task.sequence)
      return { task_id, detail: `its ancestor ${task_id} was deleted` };
    seen.set(task_id, parent.sequence);
    if (!lacksResult(parent)) continue;
    const refusal = refusalOf(state, parent);
    if (refusal !== undefined)
      return { task_id, detail: `its ancestor ${task_id} cannot be retried: ${refusal.detail}` };
    parents.push(task_id);
  }
  return parents;
}

/** Finds the ancestors to retry, without changing any record. */
function planFor(state: State, task: TaskRecord, refusalOf: RetryRefusal): Plan | Obstacle {
  // Carrying out the plan takes as many bytes again as making it.
  const bytes_max = state.changed_statement_bytes + CHANGED_STATEMENT_BYTES / 2;
  const tasks: TaskRecord[] = [];
  const later = new Set([task.task_id]);
  const seen = new Map<string, number>();
  for (const task_id of later) {
    const next = state.requireTask(task_id);
    const parents = parentsToRetry(state, next, seen, refusalOf);
    if ("detail" in parents) return parents;
    tasks.push(next);
    later.delete(task_id);
    for (const parent_id of parents) later.add(parent_id);
    // A parent that was seen before is not read again, but its count of children changes.
    state.changed_statement_bytes += RELATIVE_BYTES * parentIds(next).length;
    // A slice without any ancestor would be repeated for ever.
    if (tasks.length === SLICE_TASKS || (tasks.length > 1 && state.changed_statement_bytes >= bytes_max))
      break;
  }
  return { tasks, later };
}

export function reopened(state: State, task: TaskRecord): TaskRecord {
  const { retries_parents: _r, failed_parent, error, ...rest } = retry(task, state.now);
  return failed_parent !== undefined || error === undefined ? rest : { ...rest, error };
}

/**
 * The tasks that were not examined stay as they are, because their parents may be gone. Each child of theirs is blocked, and gets a step
 * that goes on from there.
 */
function carryOut(state: State, { tasks, later }: Plan): void {
  // A parent is older than its children, so it is open again before they look at it.
  for (const task of tasks.toSorted((a, b) => a.sequence - b.sequence)) {
    const open = reopened(state, task);
    const parent_ids = parentIds(task);
    const retries_parents = parent_ids.filter((task_id) => later.has(task_id));
    if (parent_ids.length === 0) state.putTask(open);
    else if (retries_parents.length === 0) state.putTask(afterParents(state, open));
    else {
      state.putTask({ ...open, status: "blocked", awaits: parent_ids, retries_parents });
      state.graphs.addStep("retried", task.task_id);
    }
  }
}

/** Retries a task with parents that is blocked, or has ended without a result. A refusal changes nothing. */
export function retryChild(state: State, task: TaskRecord, refusalOf: RetryRefusal): Refused | undefined {
  const plan = planFor(state, task, refusalOf);
  if ("detail" in plan) {
    const detail = `task ${task.task_id} cannot be retried, because ${plan.detail}. Submit the tasks again`;
    return refused("task-conflict", detail);
  }
  carryOut(state, plan);
  return undefined;
}

/** Carries out the next slice of a retry. The client has had its answer, so an obstacle fails the tasks again. */
export function retryFurther(state: State, task_id: string, refusalOf: RetryRefusal): void {
  const task = relative(state, task_id);
  if (task?.status !== "blocked" || task.retries_parents === undefined) return;
  // Each parent is retried once. Otherwise a parent that fails again at every turn would keep the slices going for ever.
  const unreached = new Set(task.retries_parents);
  for (const parent_id of parentIds(task)) {
    const parent = unreached.has(parent_id) ? undefined : relative(state, parent_id);
    if (parent === undefined || !lacksResult(parent)) continue;
    state.putTask(failedWith(state, task, parent));
    return;
  }
  const plan = planFor(state, task, refusalOf);
  if (!("detail" in plan)) carryOut(state, plan);
  else state.putTask(failedThrough(state, task, plan.task_id, `parent-failed: ${plan.detail}`));
}
