/** Converts the task list's filter between URL parameters, tabs and API requests. */

import type { BulkRequest, List, TaskStatus, TaskView } from "../../../api/tasks.ts";
import type { TaskFilter } from "../../../client/index.ts";
import { hasEnded, isQueued, statusesIn } from "../../../state-machine/task-status.ts";
import { endings } from "./phases.ts";

const names = [
  "status",
  "id",
  "name",
  "unmatched",
  "attempted",
  "circuit",
  "tag",
  "worker_id",
  "created_after",
  "created_before",
] as const;
export type FilterName = (typeof names)[number];
export type Filter = { readonly [Name in FilterName]?: string };

/** Extracts the filter from query parameters, ignoring unrelated ones. */
export function filterOf(query: Readonly<Record<string, string>>): Filter {
  return Object.fromEntries(names.flatMap((name) => (query[name] ? [[name, query[name]]] : [])));
}

/** Returns the filter's conditions other than `status`, in a fixed order. */
export function conditionsOf(filter: Filter): readonly (readonly [FilterName, string])[] {
  return names.flatMap((name) => {
    const value = filter[name];
    return name === "status" || value === undefined ? [] : [[name, value] as const];
  });
}

interface Tab {
  readonly title: string;
  /** The statuses that the tab shows. An empty list means all statuses. */
  readonly statuses: readonly TaskStatus[];
}

export const tabs: readonly Tab[] = [
  { title: "All", statuses: [] },
  { title: "Waiting", statuses: statusesIn("waiting").filter(isQueued) },
  { title: "Blocked", statuses: ["blocked"] },
  { title: "Proving", statuses: statusesIn("leased") },
  ...statusesIn("ended").map((status) => ({ title: endings[status].title, statuses: [status] })),
];

/** The segments of a run's progress bar. Finished statuses come first, so that it fills from the left. */
export const progressSegments: readonly Tab[] = [...tabs.slice(4), ...tabs.slice(1, 4).reverse()];

/** Returns whether a tab is selected. A filter with several statuses can select more than one tab. */
export function isChosen({ statuses }: Tab, { status }: Filter): boolean {
  const wanted: readonly string[] = status?.split(",") ?? [];
  return statuses.length === 0 ? wanted.length === 0 : statuses.some((one) => wanted.includes(one));
}

/**
 * Returns the count to show on a tab. Tabs that include finished tasks show no count, because the cluster's
 * totals include deleted tasks and so wouldn't match the list.
 */
export function countOf(
  { statuses }: Tab,
  tasks: Partial<Readonly<Record<TaskStatus, number>>>,
): number | undefined {
  if (statuses.length === 0 || statuses.some(hasEnded)) return undefined;
  return statuses.reduce((sum, status) => sum + (tasks[status] ?? 0), 0);
}

export function listFilter({ unmatched, attempted, ...rest }: Filter): TaskFilter {
  return { ...rest, ...(unmatched && { unmatched: true }), ...(attempted && { attempted: true }) };
}

/** Returns whether the bulk API supports this filter. It accepts fewer conditions than the list API. */
export function supportsBulk({ id, name, unmatched, attempted }: Filter): boolean {
  return id === undefined && name === undefined && unmatched === undefined && attempted === undefined;
}

export function bulkFilter({ status, ...rest }: Filter): BulkRequest["filter"] {
  return status === undefined ? rest : { ...rest, status: status.split(",") as TaskStatus[] };
}

/**
 * Merges a refreshed page with the previous results. A request scans a limited number of tasks, so if the
 * refresh didn't reach as far back as the previous search, we keep that search's older rows.
 */
export function withOlder(
  page: List<TaskView>,
  before: List<TaskView> | undefined,
  wanted: number,
): List<TaskView> {
  if (before === undefined || page.next_cursor === undefined || page.items.length >= wanted) return page;
  const read = new Set(page.items.map(({ task_id }) => task_id));
  const last = page.items.at(-1);
  const older = before.items.filter(
    ({ task_id, created_at }) => !read.has(task_id) && (last === undefined || created_at <= last.created_at),
  );
  return { ...before, items: [...page.items, ...older] };
}
