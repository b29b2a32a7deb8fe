/** Parses the text of a search into a task filter. Every term ends up in the filter, or causes an error. */
import { type Filter, type FilterName, statusesOf, tabs } from "./tasks/filter.ts";

export const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;
/** Matches a part of an ID or hash, including the abbreviated form that lists display. */
export const PART_OF_ID = /^[0-9a-f-]{4,63}((…|\.{3})[0-9a-f-]{0,32})?$/i;
const PREFIXES: Readonly<Record<string, FilterName>> = {
  id: "id",
  name: "name",
  status: "status",
  circuit: "circuit",
  tag: "tag",
  file: "file",
  worker: "worker_id",
  worker_id: "worker_id",
  prover: "worker_id",
};
const PREFIX = Object.keys(PREFIXES).join("|");
const TERM = new RegExp(`(?:^|\\s)(${PREFIX}):(?:\\s*(?!(?:${PREFIX}):)("[^"]*"|\\S+))?`, "gi");

/** Returns undefined for a text without any prefix such as `tag:`, which could name anything. */
export function parseSearch(
  text: string,
): { readonly filter: Filter } | { readonly error: string } | undefined {
  // Names can contain spaces, so `name:` consumes the rest of the text unless its value is quoted.
  const [, others = text, name] =
    /^(.*?)(?:^|\s)name:(?!\s*"[^"]*"(?:\s|$))\s*(.*)$/i.exec(text.trim()) ?? [];
  const terms = Array.from(others.matchAll(TERM), ([, prefix = "", value = ""]) => [
    prefix.toLowerCase(),
    value.replace(/^"(.*)"$/, "$1"),
  ]);
  if (name !== undefined) terms.push(["name", name]);
  if (terms.length === 0) return undefined;
  const rest = others.replace(TERM, "").trim();
  if (rest !== "") terms.push([UUID.test(rest) ? "id" : "name", rest]);
  const filter: { [Name in FilterName]?: string } = {};
  for (const [prefix = "", value = ""] of terms) {
    const field = PREFIXES[prefix] ?? "name";
    if (value === "") return { error: `“${prefix}:” needs a value.` };
    if (field in filter) return { error: `A search can have only one ${prefix}, so “${value}” doesn't fit.` };
    const parsed = field === "status" ? statusesOf(value) : value;
    if (parsed === undefined)
      return { error: `“${value}” isn't a status. Use one of ${tabs.map(({ title }) => title).join(", ")}.` };
    filter[field] = parsed;
  }
  return { filter };
}

/** Returns a test for the IDs and hashes that start with this text, or that a list would abbreviate to it. */
export function partOf(text: string): (whole: string) => boolean {
  const [start = "", end = ""] = text.toLowerCase().split(/…|\.{3}/);
  return (whole) => whole.startsWith(start) && whole.endsWith(end);
}
