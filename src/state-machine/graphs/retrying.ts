/**
 * Retrying a task also retries any ancestors that finished without a result. The nearest ones are retried
 * immediately, and the rest in later slices.
 */

import { parentIds } from "../graph-records.ts";
import type { Refused } from "../outcomes.ts";
import { refused } from "../outcomes.ts";
import type { TaskRecord } from "../records.ts";
import { RELATIVE_BYTES } from "../state/graph-register.ts";
import type { State } from "../state/state.ts";
import { CHANGED_STATEMENT_BYTES } from "../state/statement-bytes.ts";
import { retry } from "../state/task-lifecycle.ts";
import { afterParents, failedThrough, failedWith, lacksResult, relative } from "./blocking.ts";

/** The maximum number of tasks whose parents are read in one slice. */
const SLICE_TASKS = 200;

/** Returns an error if a finished task can't be reopened. */
export type RetryRefusal = (state: State, task: TaskRecord) => Refused | undefined;

interface Obstacle {
  readonly task_id: string;
  readonly detail: string;
}

interface Plan {
  /**
   * The task and the ancestors to retry in this slice. Each of their parents is in this list, in `later`, or
   * already open or completed.
   */
  readonly tasks: readonly TaskRecord[];
  /**
   * The ancestors to retry in a later slice. We keep only their IDs, because the records of 256 parents could
   * exhaust memory.
   */
  readonly later: ReadonlySet<string>;
}

/**
 * Returns the parents that need to be retried, or the reason why one of them can't be.
 *
 * @param seen The `sequence` of each task that has already been read, by ID.
 */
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
    // Treat a parent that is newer than its child as missing. An import can create such a reference, but that
    // task doesn't count this one as a child.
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
  // Use only half of the byte budget, because executing the plan costs as much as building it.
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
    // Charge for every parent, even those already read, because their child counts will change.
    state.changed_statement_bytes += RELATIVE_BYTES * parentIds(next).length;
    // Always include at least one ancestor, or the slice would make no progress and repeat forever.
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
 * Executes a retry plan. Ancestors in `later` are left unchanged, because we haven't checked that their own
 * parents still exist. Their children become blocked, each with a step that continues the retry.
 */
function carryOut(state: State, { tasks, later }: Plan): void {
  // Parents are older than their children, so this order reopens each parent before its children check it.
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

/**
 * Retries a dependent task that is blocked or has finished without a result. If it returns an error, nothing
 * has changed.
 */
export function retryChild(state: State, task: TaskRecord, refusalOf: RetryRefusal): Refused | undefined {
  const plan = planFor(state, task, refusalOf);
  if ("detail" in plan) {
    const detail = `task ${task.task_id} cannot be retried, because ${plan.detail}. Submit the tasks again`;
    return refused("task-conflict", detail);
  }
  carryOut(state, plan);
  return undefined;
}

/**
 * Runs the next slice of a retry. The client has already received its response, so if an ancestor can't be
 * retried, we fail the task again instead of returning an error.
 */
export function retryFurther(state: State, task_id: string, refusalOf: RetryRefusal): void {
  const task = relative(state, task_id);
  if (task?.status !== "blocked" || task.retries_parents === undefined) return;
  // Retry each parent only once. Otherwise, a parent that fails again between slices would keep the retry
  // running forever.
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
