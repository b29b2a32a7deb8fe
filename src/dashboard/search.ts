/** Resolves a search query to a task, a worker, a circuit or a filtered task list. */

import { client } from "./live/session.ts";
import { type Filter, listFilter } from "./model/tasks/filter.ts";
import { href } from "./routes.ts";

const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;
/** Matches a partial task ID, including the abbreviated form that lists display. */
const PART_OF_ID = /^[0-9a-f-]{4,36}((…|\.{3})[0-9a-f-]{0,32})?$/i;
const FILTERS = new Set(["id", "status", "circuit", "tag", "worker_id"]);
/** Maps search prefixes to the API's field names. */
const ALIASES: Readonly<Record<string, string>> = { worker: "worker_id", prover: "worker_id" };

const FAST_READ = { consistency: "stale", retry_for_ms: 0 } as const;

const exists = (read: Promise<unknown>): Promise<boolean> => read.then(Boolean, () => false);

/**
 * Returns a filter that matches some task, or undefined if none does. Each request scans only part of the
 * history, so we follow the cursors to the end. All filters advance in parallel, so a recent match for any of
 * them is found quickly.
 */
async function firstMatching(filters: readonly Filter[]): Promise<Filter | undefined> {
  const { tasks } = client.peek();
  let searches = filters.map((filter) => ({ filter, from: {} }));
  while (searches.length > 0) {
    const pages = await Promise.all(
      searches.map(async ({ filter, from }) => {
        const read = tasks.list({ ...listFilter(filter), ...from, limit: 1, ...FAST_READ });
        return { filter, page: await read.catch(() => undefined) };
      }),
    );
    const found = pages.find(({ page }) => page?.items[0] !== undefined);
    if (found !== undefined) return found.filter;
    searches = pages.flatMap(({ filter, page }) =>
      page?.next_cursor === undefined ? [] : { filter, from: { cursor: page.next_cursor } },
    );
  }
  return undefined;
}

/**
 * Resolves free text to a route. We prefer workers, circuits, tags and names over partial IDs, because a
 * number or container name can look like part of an ID.
 */
async function hrefForName(name: string): Promise<string> {
  const { workers, circuits, tasks } = client.peek();
  const [isProver, isCircuit, wasProver] = await Promise.all([
    exists(workers.get(name, FAST_READ)),
    exists(circuits.get(name, FAST_READ)),
    tasks.list({ worker_id: name, limit: 1, ...FAST_READ }).then(
      ({ items }) => items.length > 0,
      () => false,
    ),
  ]);
  if (isProver || wasProver) return href("provers", name);
  if (isCircuit) return href("circuits", name);
  const byId = PART_OF_ID.test(name) ? { id: name } : undefined;
  const filter = await firstMatching([{ tag: name }, { name }, ...(byId ? [byId] : [])]);
  return href("tasks", undefined, filter ?? byId ?? { name });
}

/**
 * Resolves a UUID to a route. If it isn't a task ID, we try tags and names, because clients may label tasks
 * with their own UUIDs, such as order IDs.
 */
async function hrefForUuid(text: string): Promise<string> {
  const taskId = text.toLowerCase();
  const isTask = await exists(client.peek().tasks.get(taskId, FAST_READ));
  const filter = isTask ? undefined : await firstMatching([{ tag: text }, { name: text }]);
  return filter === undefined ? href("tasks", taskId) : href("tasks", undefined, filter);
}

/**
 * Returns the link for a search query. Accepts a full or partial task ID, a task name, a tag, a worker or
 * circuit name, or filters such as `status:failed tag:night`.
 */
export async function resolveSearch(text: string): Promise<string> {
  // Names can contain spaces, so `name:` consumes the rest of the query.
  const [, others = text, name] = /^(.*?)(?:^|\s)name:\s*(.+)$/.exec(text.trim()) ?? [];
  const words = others.trim().split(/\s+/);
  const [first = ""] = words;
  if (UUID.test(first)) return hrefForUuid(first);
  const filters = words.flatMap((word): readonly (readonly [string, string])[] => {
    const [given = "", ...rest] = word.split(":");
    const field = ALIASES[given] ?? given;
    return FILTERS.has(field) && rest.length > 0 ? [[field, rest.join(":")]] : [];
  });
  if (name !== undefined) filters.push(["name", name]);
  return filters.length > 0
    ? href("tasks", undefined, Object.fromEntries(filters))
    : hrefForName(text.trim());
}
