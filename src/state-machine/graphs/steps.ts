/**
 * Propagates task completions, failures, retries and priority increases through pipelines, as part of
 * `advance-tasks`.
 */
import { type GraphStep, parentIds } from "../graph-records.ts";
import type { TaskRecord } from "../records.ts";
import type { State } from "../state/state.ts";
import { hasEnded } from "../task-status.ts";
import { relative, tellChild } from "./blocking.ts";
import { raise } from "./raising.ts";
import { reopenChild } from "./reopening.ts";
import { type RetryRefusal, retryFurther } from "./retrying.ts";

/** The next parents or children for a step to visit, and how many there are in total. */
interface Edges {
  readonly ids: readonly string[];
  readonly total: number;
}

const NO_EDGES: Edges = { ids: [], total: 0 };

function edgesOf({ graphs }: State, type: GraphStep["type"], task: TaskRecord, limit: number): Edges {
  if (type === "raised") {
    const parent_ids = task.status === "blocked" ? parentIds(task) : [];
    return { ids: parent_ids.slice(graphs.reached), total: parent_ids.length };
  }
  const { total, open } = graphs.childCounts(task.task_id);
  // If the parent has been retried in the meantime, skip this step. Another one is queued when it finishes
  // again.
  if (type === "ended" && (!hasEnded(task.status) || open === 0)) return NO_EDGES;
  return { ids: graphs.children(task.task_id, graphs.reached, limit), total };
}

/**
 * Processes queued steps until it has followed `limit` edges or `changed_statement_bytes` reaches
 * `bytes_max`.
 */
export function advanceGraphs(state: State, limit: number, bytes_max: number, refusalOf: RetryRefusal): void {
  const { graphs } = state;
  let left = limit;
  const hasRoom = (): boolean => left > 0 && state.changed_statement_bytes < bytes_max;
  for (let step = graphs.firstStep; step !== undefined && hasRoom(); step = graphs.firstStep) {
    const { type, task_id } = step;
    left--;
    if (type === "retried") {
      graphs.dropStep();
      retryFurther(state, task_id, refusalOf);
      continue;
    }
    const task = relative(state, task_id);
    if (task === undefined) {
      graphs.dropStep();
      continue;
    }
    const { ids, total } = edgesOf(state, type, task, left + 1);
    for (const id of ids) {
      if (type === "ended") tellChild(state, id, task);
      else if (type === "reopened") reopenChild(state, id, refusalOf);
      else raise(state, relative(state, id), task.priority);
      graphs.reached++;
      left--;
      if (!hasRoom()) break;
    }
    if (graphs.reached >= total) graphs.dropStep();
  }
}
