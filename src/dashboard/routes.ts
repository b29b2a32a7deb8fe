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
/** Whether the user has come back to the current screen, which should then look as they left it. */
export const isReturn = signal(false);
/** The address at which the user last saw each view's list. */
const lists = new Map<ViewName, string>();
let shownHash = location.hash;

function follow(): void {
  if (location.hash === shownHash) return;
  const [last, next] = [route.peek(), parseRoute(location.hash)];
  if (last.id === undefined) lists.set(last.view, shownHash);
  const isBackToList = last.id !== undefined && location.hash === lists.get(last.view);
  isReturn.value = saveScrollPosition(last, next, isBackToList);
  shownHash = location.hash;
  route.value = next;
}
addEventListener("hashchange", follow);

/** Links to a view's list, with the filter that it last had. */
export function backTo(view: ViewName): string {
  return lists.get(view) ?? href(view);
}

/** Goes to an address. The route changes immediately, so that a notice shown afterward belongs to the new screen. */
export function navigate(address: string): void {
  location.hash = address;
  follow();
}
