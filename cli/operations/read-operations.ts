/** Reads operations from as many pages as needed, because a page can be short or empty even if more follow. */
import type { Client, Operation, OperationGap, OperationPage } from "../../src/client/client.ts";

export const PAGE_MAX = 500;
/** A list ends early once its payloads are this long, because each one can be as large as 1 MiB. */
const LISTED_CHARACTERS_MAX = 32 * 1024 * 1024;
/** Counting has to download the payloads, so it stops after this many pages, which hold about 50 MB at most. */
const COUNTED_PAGES_MAX = 100;

/** Returns up to `limit` operations after the log index `after`, as a single page. */
export async function listOperations(client: Client, after: number, limit: number): Promise<OperationPage> {
  const items: Operation[] = [];
  const gaps: OperationGap[] = [];
  let characters = 0;
  for (let from = after; ; ) {
    const page = await client.operations.list({ after: from, limit: limit - items.length });
    items.push(...page.items);
    gaps.push(...(page.gaps ?? []));
    for (const { payload_json = "" } of page.items) characters += payload_json.length;
    if (page.next_cursor === undefined || items.length >= limit || characters >= LISTED_CHARACTERS_MAX)
      return { ...page, items, ...(page.gaps && { gaps }) };
    from = Number(page.next_cursor);
  }
}

export interface Counted {
  readonly matched: number;
  /** Whether counting stopped early, so that `matched` is a lower bound. */
  readonly truncated: boolean;
}

/** Counts the operations up to and including a log index. */
export async function countOperations(client: Client, through: number): Promise<Counted> {
  let matched = 0;
  for (let pages = 0, after = 0; pages < COUNTED_PAGES_MAX; pages++) {
    const { items, next_cursor } = await client.operations.list({ after, limit: PAGE_MAX });
    matched += items.filter(({ log_index }) => log_index <= through).length;
    after = Number(next_cursor ?? through);
    if (after >= through) return { matched, truncated: false };
  }
  return { matched, truncated: true };
}
