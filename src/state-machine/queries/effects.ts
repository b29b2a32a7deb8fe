/**
 * Predicts what retrying, canceling or deleting tasks would do: which ones it would skip, and which other tasks
 * it would affect. It changes nothing, and reads a limited number of bytes.
 */
import { circuitRefusal } from "../apply/circuits.ts";
import { holderOf } from "../apply/tasks.ts";
import { parentIdsOf } from "../graph-records.ts";
import { endedWithoutResult } from "../graphs/blocking.ts";
import { mayChange, maySee, mayUseCircuit } from "../owners.ts";
import type { TaskRecord } from "../records.ts";
import { blamedBy } from "../records.ts";
import type { State } from "../state/state.ts";
import { statementBytes } from "../state/statement-bytes.ts";
import { allows } from "../task-status.ts";
import type { Effects, EffectsQuery, SkipReason } from "../views.ts";

const READ_BYTES_MAX = 4_000_000;
/** The estimated size of an ordinary record. */
const RECORD_BYTES = 2_048;
const CHILDREN_MAX = READ_BYTES_MAX / RECORD_BYTES;

export function effectsOf(state: State, { action, task_ids, by }: EffectsQuery): Effects {
  const skipped: [string, SkipReason][] = [];
  const delayed = new Set<string>();
  const deadlines = new Map<string, number>();
  const invalid = new Set<string>();
  const ancestors = new Set<string>();
  const descendants = new Set<string>();
  let bytes = 0;

  function read(taskId: string): TaskRecord | undefined {
    const task = state.task(taskId);
    bytes += RECORD_BYTES + (task === undefined ? 0 : statementBytes(task));
    return task;
  }

  function retryObstacle(task: TaskRecord): SkipReason | undefined {
    if (circuitRefusal(state, task) !== undefined) return "circuit-retired";
    return holderOf(state, task) === undefined ? undefined : "resubmitted";
  }

  /** Returns the ancestors that a retry would reopen, or the reason why it can't. */
  function ancestorsOf(task: TaskRecord): readonly TaskRecord[] | SkipReason {
    const found: TaskRecord[] = [];
    const unread = new Set(parentIdsOf(task));
    for (const taskId of unread) {
      if (bytes >= READ_BYTES_MAX) break;
      if (ancestors.has(taskId)) continue;
      const parent = read(taskId);
      if (parent === undefined) return "ancestor-deleted";
      if (!endedWithoutResult(parent)) continue;
      if (!mayUseCircuit(parent.circuit, by) || retryObstacle(parent)) return "ancestor-final";
      found.push(parent);
      for (const parentId of parentIdsOf(parent)) unread.add(parentId);
    }
    return found;
  }

  /** Adds the descendants that are reached through tasks for which `isAffected` holds. */
  function addDescendants(from: readonly string[], isAffected: (child: TaskRecord) => boolean): void {
    const unread = new Set(from);
    for (const taskId of unread)
      for (const childId of state.graphs.children(taskId, 0, CHILDREN_MAX)) {
        if (bytes >= READ_BYTES_MAX) return;
        const child = descendants.has(childId) ? undefined : read(childId);
        if (child === undefined || !maySee(child, by) || !isAffected(child)) continue;
        descendants.add(childId);
        unread.add(childId);
      }
  }

  /** Records the effects on one task, or returns why it would be skipped. */
  function examine(taskId: string): SkipReason | undefined {
    const task = read(taskId);
    if (task === undefined || !maySee(task, by)) return "missing";
    if (!mayChange(task, by)) return "not-owner";
    if (!allows(task.status, action)) return "status-changed";
    if (action === "delete") {
      if (state.graphs.childCounts(taskId).open > 0) return "open-children";
      addDescendants([taskId], endedWithoutResult);
    } else if (action === "retry" && task.status === "scheduled") delayed.add(taskId);
    else if (action === "retry") {
      const reopened = retryObstacle(task) ?? ancestorsOf(task);
      if (typeof reopened === "string") return reopened;
      for (const { task_id } of reopened) ancestors.add(task_id);
      // A retry ends the delays of the task and its ancestors, whereas its descendants keep theirs.
      const retried = [task, ...reopened];
      for (const { task_id, not_before = 0, deadline, status, error } of retried) {
        if (not_before > state.now) delayed.add(task_id);
        if (deadline !== undefined) deadlines.set(task_id, deadline);
        if (status === "failed" && blamedBy(error) === "input") invalid.add(task_id);
      }
      addDescendants(
        retried.map(({ task_id }) => task_id),
        ({ failed_parent }) => failed_parent !== undefined,
      );
    }
    return undefined;
  }

  let examined = 0;
  for (const taskId of task_ids) {
    // Stop at half of the budget, so that the other half remains for the last task's pipeline.
    if (bytes >= READ_BYTES_MAX / 2) break;
    const reason = examine(taskId);
    if (reason !== undefined) skipped.push([taskId, reason]);
    examined++;
  }
  const truncated = bytes >= READ_BYTES_MAX;
  return {
    examined,
    truncated,
    skipped,
    delayed: [...delayed],
    deadlines: [...deadlines],
    invalid: [...invalid],
    ancestors: [...ancestors],
    descendants: [...descendants],
  };
}
