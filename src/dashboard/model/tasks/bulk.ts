/** Counts and changes the tasks that match a filter. Each request covers a part of the history, so its length does not matter. */
import { FIRST_CURSOR } from "../../../api/constants.ts";
import type { BulkRequest } from "../../../api/tasks.ts";
import { type Client, ClientError } from "../../../client/index.ts";

type Bulk = Client["tasks"]["bulk"];
type Selection = Pick<BulkRequest, "action" | "filter">;

export async function countMatches(bulk: Bulk, selection: Selection, signal?: AbortSignal): Promise<number> {
  let matched = 0;
  for (let cursor: string | undefined = FIRST_CURSOR; cursor !== undefined && !signal?.aborted; ) {
    const part = await bulk({ ...selection, dry_run: true, cursor });
    matched += part.matched;
    cursor = part.next_cursor;
  }
  return matched;
}

/**
 * Changes at most `total` tasks, and none if another number matches by now.
 *
 * @param signal stops the work after the current request
 * @returns `differs` is true if it has stopped because the number of matching tasks has changed
 */
export async function changeExactly(
  bulk: Bulk,
  selection: Selection,
  total: number,
  { signal, onChanged }: { readonly signal: AbortSignal; readonly onChanged: (changed: number) => void },
): Promise<{ readonly changed: number; readonly differs: boolean }> {
  // A request with a cursor can compare only its own part with the number.
  const matched = await countMatches(bulk, selection, signal);
  if (matched !== total) return { changed: 0, differs: !signal.aborted };
  let [changed, remaining] = [0, total];
  try {
    for (
      let cursor: string | undefined = FIRST_CURSOR;
      cursor !== undefined && remaining > 0 && !signal.aborted;
    ) {
      // The client must not repeat the request: after a lost answer, it would change tasks that were not counted.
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
