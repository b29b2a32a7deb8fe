/** When a task is retried, the descendants that failed because of it are opened again, level by level. */
import { parentIds } from "../graph-records.ts";
import type { TaskRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { State } from "../state/state.ts";
import { hasEnded } from "../task-status.ts";
import { afterParents, endOf, failedWith, lacksResult, relative } from "./blocking.ts";
import { type RetryRefusal, reopened } from "./retrying.ts";

type Cause = Pick<TaskRecord, "failed_parent" | "error">;

/**
 * Whether the parent's cause is about to change, because it was retried or is itself the effect of another. The child then names
 * the parent until its next step. Passing such causes on would rewrite the rest of a chain for each retried leaf.
 */
function isOutdated(state: State, { failed_parent }: TaskRecord): boolean {
  if (failed_parent === undefined || state.rules < RULE.skipsOutdatedCauses) return false;
  const cause = relative(state, failed_parent);
  return cause !== undefined && (!hasEnded(cause.status) || cause.failed_parent !== undefined);
}

/** Why the child must stay failed, as its parents are now; undefined if it can be opened. */
function causeOf(state: State, child: TaskRecord, refusalOf: RetryRefusal): Cause | undefined {
  const notReopened = (detail: string): Cause => ({
    error: `parent-failed: a parent was retried, but this task was not reopened, because ${detail}`,
  });
  let other: Cause | undefined;
  for (const parent_id of parentIds(child)) {
    const parent = relative(state, parent_id);
    // An imported line can name a younger task, which does not count it as a child.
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

/** Opens a child that failed with an ancestor, or names the cause that remains. Its own children follow in a later step. */
export function reopenChild(state: State, child_id: string, refusalOf: RetryRefusal): void {
  const child = relative(state, child_id);
  if (child?.status !== "failed" || child.failed_parent === undefined) return;
  const cause = causeOf(state, child, refusalOf);
  if (cause === undefined) {
    // The user has retried another task, so this one keeps its delay.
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
