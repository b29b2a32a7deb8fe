/** Where a search leads: to a task, to a prover, or to the list of tasks with a filter. */

import { client } from "./live/session.ts";
import { href } from "./routes.ts";

const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;
/** As lists show an id, or any part of one. */
const PART_OF_ID = /^[0-9a-f-]{4,36}((…|\.{3})[0-9a-f-]{0,32})?$/i;
const FILTERS = new Set(["id", "status", "circuit", "tag", "worker_id"]);
/** Words of the page for fields of the API. */
const ALIASES: Readonly<Record<string, string>> = { prover: "worker_id" };

function isProver(name: string): Promise<boolean> {
  return client
    .peek()
    .workers.get(name, { consistency: "stale", retry_for_ms: 0 })
    .then(
      () => true,
      () => false,
    );
}

/** Accepts a task's id or a part of it, a prover's name, or filters like `status:failed circuit:range tag:night`. */
export async function findPlace(text: string): Promise<string> {
  const words = text.trim().split(/\s+/);
  const [first = ""] = words;
  if (UUID.test(first)) return href("tasks", first.toLowerCase());
  // The name of a container has only hexadecimal digits, too.
  if (PART_OF_ID.test(first) && !(await isProver(first))) return href("tasks", undefined, { id: first });
  const filters = words.flatMap((word): readonly (readonly [string, string])[] => {
    const [given = "", ...rest] = word.split(":");
    const name = ALIASES[given] ?? given;
    return FILTERS.has(name) && rest.length > 0 ? [[name, rest.join(":")]] : [];
  });
  return filters.length > 0 ? href("tasks", undefined, Object.fromEntries(filters)) : href("provers", first);
}
