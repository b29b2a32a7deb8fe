/** Resolves a search query to a task, a file, a worker, a circuit or a filtered task list. */

import { taskPage } from "../client/task-list.ts";
import { findFiles, listFiles } from "./live/files.ts";
import { permissions } from "./live/permission.ts";
import { channel, client } from "./live/session.ts";
import { readPool } from "./live/workers.ts";
import { abbreviate } from "./model/format.ts";
import { PART_OF_ID, parseSearch, UUID } from "./model/search.ts";
import { type Filter, listFilter, statusesOf } from "./model/tasks/filter.ts";
import { href } from "./routes.ts";

const UUID_LENGTH = 36;
const SHA256 = /^[0-9a-f]{64}$/i;

const FAST_READ = { consistency: "stale", retry_for_ms: 0 } as const;

const exists = (read: Promise<unknown>): Promise<boolean> => read.then(Boolean, () => false);

/** A place that a search can mean. */
export interface Match {
  readonly title: string;
  readonly address: string;
}

function tasksMatching(filter: Filter): Match {
  const what = filter.tag ? "this tag" : filter.name ? "this name" : "this in their ID";
  return { title: `Tasks with ${what}`, address: href("tasks", undefined, filter) };
}

/**
 * Returns the filters that are the first to match some task. Each request scans only part of the history, so we
 * follow the cursors. All filters advance in parallel, so a recent match for any of them is found quickly.
 *
 * @param pages How many pages to read at most for each filter.
 */
async function firstMatching(filters: readonly Filter[], pages = Infinity): Promise<readonly Match[]> {
  let searches = filters.map((filter) => ({ filter, from: {} }));
  for (let round = 0; round < pages && searches.length > 0; round++) {
    const results = await Promise.all(
      searches.map(async ({ filter, from }) => {
        const read = taskPage(channel.peek(), { ...listFilter(filter), ...from, limit: 1, ...FAST_READ });
        return { filter, page: await read.catch(() => undefined) };
      }),
    );
    const found = results.filter(({ page }) => page?.items[0] !== undefined);
    if (found.length > 0) return found.map(({ filter }) => tasksMatching(filter));
    searches = results.flatMap(({ filter, page }) =>
      page?.next_cursor === undefined ? [] : { filter, from: { cursor: page.next_cursor } },
    );
  }
  return [];
}

/** Finds the newest files with this name, or with this hash or part of an ID or hash. */
async function filesCalled(text: string, pages?: number) {
  const filter = SHA256.test(text) ? { sha256: text.toLowerCase() } : { text };
  const page = await listFiles(filter, undefined, undefined, pages).catch(() => undefined);
  return { filter, files: page?.items ?? [], isWhole: page?.next_cursor === undefined };
}

async function fileMatches(text: string, pages: number): Promise<readonly Match[]> {
  const { filter, files, isWhole } = await filesCalled(text, pages);
  const [file, other] = files;
  if (file === undefined) return [];
  return other === undefined && isWhole
    ? [{ title: "The file", address: href("files", file.file_id) }]
    : [{ title: "Files", address: href("files", undefined, filter) }];
}

/** Finds everything that free text can name. Once there is a match, we look only at recent tasks and files. */
async function matchesForName(name: string): Promise<readonly Match[]> {
  const { circuits, tasks } = client.peek();
  const [isProver, isCircuit, wasProver] = await Promise.all([
    exists(readPool(name).then(([worker]) => worker)),
    permissions.peek().mayUse(name) && exists(circuits.get(name, FAST_READ)),
    exists(tasks.list({ worker_id: name, limit: 1, ...FAST_READ }).then(({ items }) => items[0])),
  ]);
  const status = statusesOf(name);
  const found: Match[] = [];
  if (isProver || wasProver) found.push({ title: "The worker", address: href("provers", name) });
  if (isCircuit) found.push({ title: "The circuit", address: href("circuits", name) });
  if (status !== undefined)
    found.push({ title: "Tasks with this status", address: href("tasks", undefined, { status }) });
  const pages = (): number => (found.length > 0 ? 1 : Infinity);
  const byId = PART_OF_ID.test(name) && name.length <= UUID_LENGTH ? [{ id: name }] : [];
  found.push(...(await firstMatching([{ tag: name }, { name }, ...byId], pages())));
  found.push(...(await fileMatches(name, pages())));
  return found.length > 0 ? found : [tasksMatching(byId[0] ?? { name })];
}

/**
 * Resolves a UUID. If it isn't the ID of a task or file, we try tags and names, because clients may label tasks
 * with their own UUIDs, such as order IDs.
 */
async function matchesForUuid(text: string): Promise<readonly Match[]> {
  const id = text.toLowerCase();
  const task = [{ title: "The task", address: href("tasks", id) }];
  if (await exists(client.peek().tasks.get(id, FAST_READ))) return task;
  if (await exists(findFiles({ id }).then(([file]) => file)))
    return [{ title: "The file", address: href("files", id) }];
  const labeled = await firstMatching([{ tag: text }, { name: text }]);
  return labeled.length > 0 ? labeled : task;
}

type Resolved = { readonly matches: readonly Match[] } | { readonly error: string };

/** Resolves filters. The API needs a file's whole ID, so we look up any other way to name the file. */
async function resolveFilter(filter: Filter): Promise<Resolved> {
  const { file } = filter;
  if (file === undefined || UUID.test(file)) return { matches: [tasksMatching(filter)] };
  const { files } = await filesCalled(file);
  if (files.length === 0) return { error: `No file matches “${file}”.` };
  const matches = files.map(({ file_id }) => ({
    title: `Tasks that use the file ${abbreviate(file_id)}`,
    address: href("tasks", undefined, { ...filter, file: file_id }),
  }));
  return { matches };
}

/**
 * Returns at least one place for a search query. Accepts a full or partial task ID, a task name, a tag, a status, a
 * file's name, ID or hash, a worker or circuit name, or filters such as `status:failed tag:night`.
 */
export async function resolveSearch(typed: string): Promise<Resolved> {
  const text = typed.trim();
  const parsed = parseSearch(text);
  if (parsed === undefined)
    return { matches: await (UUID.test(text) ? matchesForUuid : matchesForName)(text) };
  // A name or a tag can look like filters.
  const literal = await firstMatching([{ tag: text }, { name: text }], 1);
  if (literal.length > 0) return { matches: literal };
  if ("error" in parsed) return parsed;
  // `tag:night run` is either one tag, or a tag and a name.
  const [, tag] = /^tag:\s*([^\s":]+\s[^":]+)$/i.exec(text) ?? [];
  const whole = tag === undefined ? [] : await firstMatching([{ tag }]);
  return whole.length > 0 ? { matches: whole } : resolveFilter(parsed.filter);
}
