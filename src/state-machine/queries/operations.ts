/** Reads operations, and tells readers which ones they have missed. */

import type { Operations } from "../apply/operations.ts";
import { type Caller, maySee } from "../owners.ts";
import { PageBuilder } from "../page-builder.ts";
import type { OperationRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import { operationOf } from "../state/operation-order.ts";
import type { State } from "../state/state.ts";
import type { OperationGap, OperationsPage, OperationView, Query } from "../views.ts";

type OperationsQuery = Extract<Query, { readonly type: "operations" }>;

/** The maximum number of operations to scan for one page. */
const EXAMINED_MAX = 20_000;

export function findOperation(
  operations: Operations,
  operationId: string,
  by: Caller | undefined,
): OperationView | null {
  const record = operations.record(operationId);
  return record === undefined || !maySee(record, by) ? null : operationView(record);
}

/** Returns a page of operations in log order, with the gaps after its position. */
export function operationsPage(state: State, operations: Operations, query: OperationsQuery): OperationsPage {
  const { state: wanted, after, limit, by } = query;
  const page = new PageBuilder<OperationView>(limit);
  const { isGone } = operations;
  // An operation is hidden before it is removed, so those that this page skips count as missing too.
  const missing = operations.removalMarks();
  const deletion = deletionAfter(state, operations, after);
  let scannedTo = deletion?.through ?? after;
  let examined = 0;
  let hasMore = false;
  for (const entry of operations.entriesAfter(scannedTo)) {
    const record = operationOf(state, entry);
    const isHidden = record !== undefined && isGone(record);
    const shown =
      record !== undefined && !isHidden && maySee(record, by) && (wanted ?? record.state) === record.state;
    hasMore = page.full || examined++ >= EXAMINED_MAX || (shown && !page.add(operationView(record)));
    if (hasMore) break;
    if (isHidden) missing.add(record);
    scannedTo = entry.log_index;
  }
  const gaps = [restoreAfter(state, after) ?? [], missing.gapsAfter(after), deletion ?? []].flat();
  return {
    items: page.items,
    ...(hasMore && { next_cursor: String(scannedTo) }),
    ...(state.rules >= RULE.operationGaps && { gaps }),
  };
}

/**
 * Returns one gap for the deleted operations after a position that haven't been removed yet. There can be a
 * million of them, which is too many to read for their lifetimes.
 */
function deletionAfter(state: State, operations: Operations, after: number): OperationGap | undefined {
  const through = operations.deletedThrough;
  if (after >= through) return undefined;
  let examined = 0;
  for (const entry of operations.entriesAfter(after)) {
    if (entry.log_index > through || examined++ >= EXAMINED_MAX) break;
    if (operationOf(state, entry)?.state === "COMMITTED") return { after, through, reason: "removed" };
  }
  return undefined;
}

/** Returns a gap if a position is from before an import. We can't know what was written after the backup. */
function restoreAfter(state: State, after: number): OperationGap | undefined {
  const through = state.imported?.offset ?? 0;
  return after < through ? { after, through, reason: "restored" } : undefined;
}

function operationView({
  v: _v,
  owner: _o,
  digest: _d,
  payload_bytes: _b,
  ...rest
}: OperationRecord): OperationView {
  return rest;
}
