/** When a task is retried, reopens the descendants that failed because of it, one level at a time. */
import { parentIdsOf } from "../graph-records.ts";
import type { TaskRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { State } from "../state/state.ts";
import { hasEnded } from "../task-status.ts";
import {
  endedWithoutResult,
  failedWith,
  parentFailureOf,
  readRelative,
  reconcileWithParents,
} from "./blocking.ts";
import { type RetryRefusal, reopened } from "./retrying.ts";

type Cause = Pick<TaskRecord, "failed_parent" | "error">;

/**
 * Whether the root cause recorded in a failed parent is stale, because the task it points to has been retried
 * or now has a failed ancestor itself. If so, the child records its direct parent as the cause until a later
 * step updates it. Propagating stale causes instead would rewrite the rest of the chain each time a leaf is
 * retried.
 */
function isOutdated(state: State, { failed_parent }: TaskRecord): boolean {
  if (failed_parent === undefined || state.rules < RULE.skipsOutdatedCauses) return false;
  const cause = readRelative(state, failed_parent);
  return cause !== undefined && (!hasEnded(cause.status) || cause.failed_parent !== undefined);
}

/**
 * Returns the reason why the child must remain failed, given its parents' current state, or undefined if it
 * can be reopened.
 */
function causeOf(state: State, child: TaskRecord, refusalOf: RetryRefusal): Cause | undefined {
  const notReopened = (detail: string): Cause => ({
    error: `parent-failed: a parent was retried, but this task was not reopened, because ${detail}`,
  });
  let other: Cause | undefined;
  for (const parentId of parentIdsOf(child)) {
    const parent = readRelative(state, parentId);
    // Treat a parent that is newer than its child as missing. An import can create such a reference, but the
    // child isn't registered with that parent.
    if (parent === undefined || parent.sequence >= child.sequence)
      other ??= { ...notReopened(`its parent ${parentId} was deleted`), failed_parent: parentId };
    else if (endedWithoutResult(parent)) {
      const { failed_parent = parentId, error = "" } = failedWith(state, child, parent);
      if (failed_parent === child.failed_parent) return {};
      other ??= isOutdated(state, parent) ? parentFailureOf(parent) : { failed_parent, error };
    }
  }
  const refusal = other === undefined ? refusalOf(state, child) : undefined;
  return refusal === undefined ? other : notReopened(refusal.detail);
}

/**
 * Reopens a child that failed because of an ancestor, or updates its cause if it must remain failed. A later
 * step handles its own children.
 */
export function reopenChild(state: State, childId: string, refusalOf: RetryRefusal): void {
  const child = readRelative(state, childId);
  if (child?.status !== "failed" || child.failed_parent === undefined) return;
  const cause = causeOf(state, child, refusalOf);
  if (cause === undefined) {
    // Keep the child's delay, because the user retried its ancestor and not the child itself.
    const { not_before = 0 } = child;
    const open = { ...reopened(state, child), ...(not_before > state.now && { not_before }) };
    state.putTask(reconcileWithParents(state, open), child);
    return;
  }
  const failed = { ...child, ...cause };
  const isNew = failed.failed_parent !== child.failed_parent;
  if (isNew || failed.error !== child.error) state.putTask(failed, child);
  if (isNew) state.graphs.addStep("reopened", childId);
}
