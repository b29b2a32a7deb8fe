/**
 * Propagates task completions, failures, retries and priority increases through pipelines, as part of
 * `advance-tasks`.
 */
import { type GraphStep, parentIdsOf } from "../graph-records.ts";
import type { TaskRecord } from "../records.ts";
import type { State } from "../state/state.ts";
import { hasEnded } from "../task-status.ts";
import { notifyChild, readRelative } from "./blocking.ts";
import { raisePriority } from "./priority-inheritance.ts";
import { reopenChild } from "./reopening.ts";
import { continueRetry, type RetryRefusal } from "./retrying.ts";

/** The next parents or children for a step to visit, and how many there are in total. */
interface Edges {
  readonly ids: readonly string[];
  readonly total: number;
}

const NO_EDGES: Edges = { ids: [], total: 0 };

function edgesOf({ graphs }: State, type: GraphStep["type"], task: TaskRecord, limit: number): Edges {
  if (type === "raised") {
    const parentIds = task.status === "blocked" ? parentIdsOf(task) : [];
    return { ids: parentIds.slice(graphs.reached), total: parentIds.length };
  }
  const { total, open } = graphs.childCounts(task.task_id);
  // Skip this step if the parent has been retried in the meantime. A new step will be queued when the parent
  // finishes again.
  if (type === "ended" && (!hasEnded(task.status) || open === 0)) return NO_EDGES;
  return { ids: graphs.children(task.task_id, graphs.reached, limit), total };
}

/**
 * Processes queued steps until it has followed `limit` edges or `changed_statement_bytes` reaches
 * `bytesMax`.
 */
export function advanceGraphs(state: State, limit: number, bytesMax: number, refusalOf: RetryRefusal): void {
  const { graphs } = state;
  let left = limit;
  const hasBudget = (): boolean => left > 0 && state.changed_statement_bytes < bytesMax;
  for (let step = graphs.firstStep; step !== undefined && hasBudget(); step = graphs.firstStep) {
    const { type, task_id } = step;
    left--;
    if (type === "retried") {
      graphs.dropStep();
      continueRetry(state, task_id, refusalOf);
      continue;
    }
    const task = readRelative(state, task_id);
    if (task === undefined) {
      graphs.dropStep();
      continue;
    }
    const { ids, total } = edgesOf(state, type, task, left + 1);
    for (const id of ids) {
      if (type === "ended") notifyChild(state, id, task);
      else if (type === "reopened") reopenChild(state, id, refusalOf);
      else raisePriority(state, readRelative(state, id), task.priority);
      graphs.reached++;
      left--;
      if (!hasBudget()) break;
    }
    if (graphs.reached >= total) graphs.dropStep();
  }
}
