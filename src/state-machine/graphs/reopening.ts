/** When a task is retried, reopens the descendants that failed because of it, one level at a time. */
import { parentIds } from "../graph-records.ts";
import type { TaskRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { State } from "../state/state.ts";
import { hasEnded } from "../task-status.ts";
import { afterParents, endOf, failedWith, lacksResult, relative } from "./blocking.ts";
import { type RetryRefusal, reopened } from "./retrying.ts";

type Cause = Pick<TaskRecord, "failed_parent" | "error">;

/**
 * Whether the root cause recorded in a failed parent is stale, because that task has been retried or now has
 * a failed ancestor itself. The child then blames its direct parent until a later step. Propagating stale
 * causes would rewrite the rest of the chain for every retried leaf.
 */
function isOutdated(state: State, { failed_parent }: TaskRecord): boolean {
  if (failed_parent === undefined || state.rules < RULE.skipsOutdatedCauses) return false;
  const cause = relative(state, failed_parent);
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
  for (const parent_id of parentIds(child)) {
    const parent = relative(state, parent_id);
    // Treat a parent that is newer than its child as missing. An import can create such a reference, but that
    // task doesn't count this one as a child.
    if (parent === undefined || parent.sequence >= child.sequence)
      other ??= { ...notReopened(`its parent ${parent_id} was deleted`), failed_parent: parent_id };
    else if (lacksResult(parent)) {
      const { failed_parent = parent_id, error = "" } = failedWith(state, child, parent);
      if (failed_parent === child.failed_parent) return {};
      other ??= isOutdated(state, parent) ? endOf(parent) : { failed_parent, error };
    }
  }
  const refusal = other === undefined ? refusalOf(state, child) : undefined;
  return refusal === undefined ? other : notReopened(refusal.detail);
}

/**
 * Reopens a child that failed because of an ancestor, or updates its cause if it must remain failed. A later
 * step handles its own children.
 */
export function reopenChild(state: State, child_id: string, refusalOf: RetryRefusal): void {
  const child = relative(state, child_id);
  if (child?.status !== "failed" || child.failed_parent === undefined) return;
  const cause = causeOf(state, child, refusalOf);
  if (cause === undefined) {
    // Keep this task's delay, because it isn't the one that the user retried.
    const { not_before = 0 } = child;
    const open = { ...reopened(state, child), ...(not_before > state.now && { not_before }) };
    state.putTask(afterParents(state, open), child);
    return;
  }
  const failed = { ...child, ...cause };
  const is_new = failed.failed_parent !== child.failed_parent;
  if (is_new || failed.error !== child.error) state.putTask(failed, child);
  if (is_new) state.graphs.addStep("reopened", child_id);
}
