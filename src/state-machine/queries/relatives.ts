/** Queries for a task's parents and children, and for a parent's result. */
import { leasedParents } from "../file-access.ts";
import { type Caller, maySee, mayUseCircuit } from "../owners.ts";
import type { OpenTask } from "../record-store.ts";
import { resultOf } from "../state/file-registry.ts";
import type { State } from "../state/state.ts";
import type { Relative, Relatives, TaskResult } from "../views.ts";

function relativeOf(taskId: string, task: OpenTask | undefined): Relative {
  return task === undefined
    ? { task_id: taskId }
    : { task_id: taskId, status: task.status, circuit: task.circuit };
}

/** Lists the parents of a task and a page of its children. The cursor is a position among the children. */
export function relativesOf(
  state: State,
  query: { readonly task_id: string; readonly limit: number; readonly cursor?: string; readonly by?: Caller },
): Relatives | null {
  const { task_id, limit, cursor = "0", by } = query;
  const task = state.task(task_id);
  if (task === undefined || !maySee(task, by)) return null;
  const named = Object.entries(task.after ?? {}).map(([name, id]) => ({ name, task_id: id }));
  const parents = Array.from(state.findTasks(named), ([place, parent]) => ({
    name: place.name,
    ...relativeOf(place.task_id, parent && mayUseCircuit(parent.circuit, by) ? parent : undefined),
  }));
  const ids = state.graphs.children(task_id, Number(cursor), limit);
  const children: Relative[] = [];
  for (const [, child] of state.findTasks(ids.map((id) => ({ task_id: id }))))
    if (child !== undefined && maySee(child, by)) children.push(relativeOf(child.task_id, child));
  const { total, open } = state.graphs.childCounts(task_id);
  const next = Number(cursor) + ids.length;
  return { parents, children, open_children: open, ...(next < total && { next_cursor: String(next) }) };
}

/**
 * Returns a task's result if the caller is its owner, an operator, or a prover that holds a lease on one of
 * its children.
 */
export function resultFor(
  state: State,
  { task_id, by, prover }: { readonly task_id: string; readonly by?: Caller; readonly prover: boolean },
): TaskResult | null {
  const task = state.task(task_id);
  if (task?.status !== "completed") return null;
  const isOwn =
    by === undefined || by.operator || (task.owner === by.owner && mayUseCircuit(task.circuit, by));
  if (!isOwn && !(prover && leasedParents(state, by).has(task_id))) return null;
  const { circuit, proof, public_inputs, public_values } = task;
  const file = resultOf(task);
  if (file !== undefined) return { task_id, circuit, file };
  return { task_id, circuit, proof, public_inputs, ...(public_values !== undefined && { public_values }) };
}
