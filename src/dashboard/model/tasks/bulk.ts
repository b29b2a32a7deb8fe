/**
 * Counts and updates the tasks that match a filter. Requests are paginated, so this works for a history of
 * any size.
 */
import { FIRST_CURSOR } from "../../../api/constants.ts";
import type { BulkRequest } from "../../../api/tasks.ts";
import { type Client, ClientError } from "../../../client/index.ts";

type Bulk = Client["tasks"]["bulk"];
type Selection = Pick<BulkRequest, "action" | "filter">;

/** Counts the matching tasks, and those of them that the action wouldn't skip. */
export async function countMatches(
  bulk: Bulk,
  selection: Selection,
  signal?: AbortSignal,
): Promise<{ readonly matched: number; readonly changeable: number }> {
  let [matched, changeable] = [0, 0];
  for (let cursor: string | undefined = FIRST_CURSOR; cursor !== undefined && !signal?.aborted;) {
    const part = await bulk({ ...selection, dry_run: true, cursor });
    matched += part.matched;
    changeable += part.remaining;
    cursor = part.next_cursor;
  }
  return { matched, changeable };
}

/**
 * Applies a bulk action to at most `total` tasks. Does nothing if the number of matches is no longer `total`.
 *
 * @param signal Stops the action after the current request.
 * @returns The number of tasks changed, and whether we stopped because the number of matches had changed.
 */
export async function changeExactly(
  bulk: Bulk,
  selection: Selection,
  total: number,
  { signal, onChanged }: { readonly signal: AbortSignal; readonly onChanged: (changed: number) => void },
): Promise<{ readonly changed: number; readonly differs: boolean }> {
  // Recount first, because a paginated request can check `expected_count` only against its own page.
  const { matched } = await countMatches(bulk, selection, signal);
  if (matched !== total) return { changed: 0, differs: !signal.aborted };
  let [changed, remaining] = [0, total];
  try {
    for (
      let cursor: string | undefined = FIRST_CURSOR;
      cursor !== undefined && remaining > 0 && !signal.aborted;
    ) {
      // Disable retries. If a response were lost, a retry could change tasks that weren't counted.
      const part = await bulk({ ...selection, expected_count: remaining, cursor }, { retry_for_ms: 0 });
      changed += part.changed;
      remaining -= part.matched - part.remaining;
      cursor = part.next_cursor;
      onChanged(changed);
    }
    return { changed, differs: false };
  } catch (error) {
    if (error instanceof ClientError && error.code === "count-mismatch") return { changed, differs: true };
    throw error;
  }
}
