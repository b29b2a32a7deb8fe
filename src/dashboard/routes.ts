/**
 * Hash-based routing, such as `#/tasks?status=failed`. This lets the page work under any path, and keeps
 * filters out of the request for the page itself.
 */
import { signal } from "@preact/signals";
import { saveScrollPosition } from "./scrolling.ts";

export const views = [
  "overview",
  "tasks",
  "circuits",
  "files",
  "provers",
  "cluster",
  "log",
  "submit",
] as const;
export type ViewName = (typeof views)[number];

export interface Route {
  readonly view: ViewName;
  /** Identifies the item to show, such as a task ID or a circuit name. */
  readonly id: string | undefined;
  readonly query: Readonly<Record<string, string>>;
}

/** Props for a detail view, which shows a single task, circuit or worker. */
export interface DetailProps {
  readonly id: string;
}

export function parseRoute(fragment: string): Route {
  const [path = "", search = ""] = fragment.replace(/^#?\/?/, "").split("?");
  const [name = "", id] = path.split("/");
  return {
    view: views.find((view) => view === name) ?? "overview",
    id: id === undefined || id === "" ? undefined : safeDecode(id),
    query: Object.fromEntries(new URLSearchParams(search)),
  };
}

/**
 * Decodes a URL component. Malformed input is returned unchanged, so the view simply reports that the ID
 * wasn't found.
 */
function safeDecode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** Builds a link to a view, omitting empty query parameters. */
export function href(
  view: ViewName,
  id?: string,
  query: Readonly<Record<string, string | undefined>> = {},
): string {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query))
    if (value !== undefined && value !== "") search.set(name, value);
  const path = view === "overview" ? "" : view;
  return `#/${path}${id === undefined ? "" : `/${encodeURIComponent(id)}`}${search.size > 0 ? `?${search}` : ""}`;
}

export const route = signal(parseRoute(location.hash));
addEventListener("hashchange", () => {
  const next = parseRoute(location.hash);
  saveScrollPosition(route.peek(), next);
  route.value = next;
});

export function navigate(address: string): void {
  location.hash = address;
}
