/** Where a search leads: to a task, a worker or a circuit, or to the list of tasks with a filter. */

import { client } from "./live/session.ts";
import { href } from "./routes.ts";

const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;
/** Matches a short id as lists show it, or any part of an id. */
const PART_OF_ID = /^[0-9a-f-]{4,36}((…|\.{3})[0-9a-f-]{0,32})?$/i;
const FILTERS = new Set(["id", "status", "circuit", "tag", "worker_id"]);
/** Words of the page for fields of the API. */
const ALIASES: Readonly<Record<string, string>> = { worker: "worker_id", prover: "worker_id" };

const AT_ONCE = { consistency: "stale", retry_for_ms: 0 } as const;

const exists = (read: Promise<unknown>): Promise<boolean> => read.then(Boolean, () => false);

/** A name can be that of several things, and a number or the name of a container looks like a part of an id. */
async function placeOfName(name: string): Promise<string> {
  const { workers, circuits, tasks } = client.peek();
  const hasTask = (filter: { readonly tag: string } | { readonly worker_id: string }) =>
    exists(tasks.list({ ...filter, limit: 1, ...AT_ONCE }).then(({ items }) => items[0]));
  const [isProver, isCircuit, isTag, wasProver] = await Promise.all([
    exists(workers.get(name, AT_ONCE)),
    exists(circuits.get(name, AT_ONCE)),
    hasTask({ tag: name }),
    hasTask({ worker_id: name }),
  ]);
  if (isProver || wasProver) return href("provers", name);
  if (isCircuit) return href("circuits", name);
  return href("tasks", undefined, PART_OF_ID.test(name) && !isTag ? { id: name } : { tag: name });
}

/** Accepts a task's id or a part of it, a tag, the name of a worker or circuit, or filters like `status:failed tag:night`. */
export async function findPlace(text: string): Promise<string> {
  const words = text.trim().split(/\s+/);
  const [first = ""] = words;
  if (UUID.test(first)) return href("tasks", first.toLowerCase());
  const filters = words.flatMap((word): readonly (readonly [string, string])[] => {
    const [given = "", ...rest] = word.split(":");
    const name = ALIASES[given] ?? given;
    return FILTERS.has(name) && rest.length > 0 ? [[name, rest.join(":")]] : [];
  });
  return filters.length > 0
    ? href("tasks", undefined, Object.fromEntries(filters))
    : placeOfName(text.trim());
}
