/** Lists tasks. */
import type { List, TaskView } from "../api/tasks.ts";
import type { Channel } from "./channel.ts";
import type { TaskFilter } from "./client.ts";
import { json, query } from "./paths.ts";

/** Fetches exactly one page, which may be empty even if more follow. */
export async function taskPage(
  channel: Channel,
  { signal, retry_for_ms, ...filter }: TaskFilter,
): Promise<List<TaskView>> {
  const path = `/api/v1/tasks${query(filter)}`;
  return json<List<TaskView>>(await channel({ method: "GET", path, expects: "items", signal, retry_for_ms }));
}

/**
 * Fetches a page. A search by name, tag or file skips empty pages, so that an empty result means that no task
 * matches. Other filters are often polled, and mustn't scan the whole history each time.
 */
export async function listTasks(channel: Channel, filter: TaskFilter = {}): Promise<List<TaskView>> {
  const isLookup = (filter.name ?? filter.tag ?? filter.file) !== undefined;
  let page = await taskPage(channel, filter);
  while (isLookup && page.items.length === 0 && page.next_cursor !== undefined)
    page = await taskPage(channel, { ...filter, cursor: page.next_cursor });
  return page;
}

/**
 * Continues a search until it has `limit` tasks, because a page can be short or empty even when more tasks match.
 *
 * @param requests How many more pages to read at most.
 */
export async function fillPage(
  first: List<TaskView>,
  limit: number,
  read: (rest: { readonly cursor: string; readonly limit: number }) => Promise<List<TaskView>>,
  requests = Number.POSITIVE_INFINITY,
): Promise<List<TaskView>> {
  let page = first;
  for (let made = 0; made < requests && page.next_cursor !== undefined && page.items.length < limit; made++) {
    const next = await read({ cursor: page.next_cursor, limit: limit - page.items.length });
    page = { ...next, items: [...page.items, ...next.items] };
  }
  return page;
}
