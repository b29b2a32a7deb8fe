/**
 * Loads the rows of the task list. Visible rows update in place. Newer tasks are only counted until the user
 * asks to see them, so that rows don't move while they are being read.
 */
import { type Signal, signal, useSignal } from "@preact/signals";
import { useMemo } from "preact/hooks";
import type { EndedTasks, List, TaskView } from "../../api/tasks.ts";
import type { TaskFilter } from "../../client/index.ts";
import { json } from "../../client/paths.ts";
import { fillPage, listTasks, taskPage } from "../../client/task-list.ts";
import { statusesIn } from "../../state-machine/task-status.ts";
import { type Filter, listFilter, type RowSource, withOlder } from "../model/tasks/filter.ts";
import { isReturn } from "../routes.ts";
import { type QueryState, useQuery } from "./query.ts";
import { channel } from "./session.ts";

const PAGE = 100;
const ROWS_MAX = 500;
/** How many requests may fill a short page. Without the index, each one scans about a thousand finished tasks. */
const MORE_REQUESTS = 4;

export interface TaskRows extends List<TaskView> {
  /** The number of newer tasks that aren't shown yet, capped at the number of rows requested. */
  readonly fresh: number;
}

export interface TaskList {
  readonly answer: QueryState<TaskRows>;
  /** True if the user has paged past the newest tasks. */
  readonly isOlder: boolean;
  /** The action that loads more tasks, or undefined at the end of the list. */
  readonly more: { readonly title: string; readonly run: () => Promise<void> } | undefined;
  readonly showNewest: () => Promise<void>;
  readonly reload: () => Promise<void>;
  /** The IDs of the ticked rows, or `all` for every task that matches the filter. */
  readonly selected: Signal<ReadonlySet<string> | "all">;
}

/** A background refresh makes one request. The user's own search starts like the client's, and then fills the page. */
async function search(filter: TaskFilter, limit: number, isAsked: boolean): Promise<List<TaskView>> {
  if (!isAsked) return taskPage(channel.peek(), { ...filter, limit });
  const first = await listTasks(channel.peek(), { ...filter, limit });
  return fillPage(first, limit, (rest) => taskPage(channel.peek(), { ...filter, ...rest }), MORE_REQUESTS);
}

/** Returns a `created_before` bound that just includes `time`, or the user's own bound if that is earlier. */
function notAfter(time: string, { created_before }: Filter): string {
  const bound = Date.parse(time) + 1;
  const given = created_before === undefined ? bound : Date.parse(created_before);
  return new Date(Math.min(bound, given)).toISOString();
}

function rowSource(filter: Filter, signal: AbortSignal): RowSource {
  const options = { retry_for_ms: 0, signal } as const;
  return {
    async open({ created_at }) {
      const status = statusesIn("waiting", "leased").filter(
        (one) => filter.status?.split(",").includes(one) ?? true,
      );
      const from = {
        ...listFilter(filter),
        status: status.join(),
        created_before: notAfter(created_at, filter),
      };
      return (await taskPage(channel.peek(), { ...from, limit: ROWS_MAX, consistency: "stale", ...options }))
        .items;
    },
    async ended(taskIds) {
      const found: TaskView[] = [];
      const call = {
        method: "POST",
        path: "/api/v1/tasks/batch/wait?consistency=stale",
        read_only: true,
      } as const;
      for (const unread = new Set(taskIds); unread.size > 0;) {
        const body = { task_ids: [...unread], wait: 0 };
        const { ended, not_found, more } = await json<EndedTasks>(
          await channel.peek()({ ...call, body, ...options }),
        );
        found.push(...ended);
        if (!more) break;
        for (const taskId of [...ended.map(({ task_id }) => task_id), ...not_found]) unread.delete(taskId);
      }
      return found;
    },
  };
}

function newPlace(key: string) {
  return {
    key,
    wanted: signal(PAGE),
    start: signal<string | undefined>(undefined),
    /** The creation time of the newest task in the list. */
    newest: signal<string | undefined>(undefined),
    selected: signal<TaskList["selected"]["value"]>(new Set()),
  };
}

/** The user's place in the list that they saw last, so that they find it again when they come back. */
let lastPlace = newPlace("");

/**
 * Loads and paginates the tasks that match `filter`. The filter must stay constant, so remount the component
 * to change it.
 */
export function useTaskList(filter: Filter): TaskList {
  const key = `tasks ${JSON.stringify(filter)}`;
  const { wanted, start, newest, selected } = useMemo(() => {
    if (!isReturn.peek() || lastPlace.key !== key) lastPlace = newPlace(key);
    return lastPlace;
  }, []);
  /** True if the next read was requested by the user, rather than being a background refresh. */
  const userInitiated = useSignal(true);

  const read = async (signal: AbortSignal): Promise<TaskRows> => {
    const rows = wanted.peek();
    const isAsked = userInitiated.peek();
    const before = isAsked ? undefined : answer.peek().value;
    userInitiated.value = false;
    const cursor = start.peek();
    const from = {
      ...listFilter(filter),
      ...(cursor && { cursor }),
      consistency: "stale",
      retry_for_ms: 0,
      signal,
    } as const;
    const until = newest.peek();
    const first = await search(from, rows, isAsked);
    const fresh = until === undefined ? 0 : first.items.filter(({ created_at }) => created_at > until).length;
    const shown =
      until === undefined || fresh === 0
        ? first
        : await search({ ...from, created_before: notAfter(until, filter) }, rows, isAsked);
    const kept = await withOlder(
      shown,
      before,
      { wanted: rows, status: filter.status },
      rowSource(filter, signal),
    );
    if (kept.items.length > 0 && until !== undefined) return { ...kept, fresh };
    const all = fresh === 0 ? kept : first;
    newest.value = all.items[0]?.created_at;
    return { ...all, fresh: 0 };
  };
  const { answer, reload: again } = useQuery(key, read);

  const reload = async (): Promise<void> => {
    userInitiated.value = true;
    await again();
  };
  const begin = (cursor: string | undefined): Promise<void> => {
    start.value = cursor;
    newest.value = undefined;
    wanted.value = PAGE;
    scrollTo({ top: 0 });
    return reload();
  };
  const { value } = answer.value;
  const cursor = value?.next_cursor;
  const length = value?.items.length ?? 0;
  const more =
    cursor === undefined
      ? undefined
      : length >= wanted.value && wanted.value < ROWS_MAX
        ? {
            title: "More",
            run: () => {
              wanted.value += PAGE;
              return reload();
            },
          }
        : { title: length >= wanted.value ? "Older tasks" : "Search older tasks", run: () => begin(cursor) };
  return {
    answer: answer.value,
    isOlder: start.value !== undefined,
    more,
    showNewest: () => begin(undefined),
    reload,
    selected,
  };
}
