/**
 * Pages of tasks that match a filter. The number of items, their size and the bytes read for a page are limited, because the
 * leader's thread does this work. A page can therefore be short or even empty and still have a cursor. Open tasks are filtered in
 * memory; ended ones are read from disk, and parsed only if their text has the words of the filter.
 */

import { type Caller, mayChange, maySee, type WithCaller } from "../owners.ts";
import { PageBuilder } from "../page-builder.ts";
import { isCommandOf } from "../pools.ts";
import { type Arrival, isWhole, type OpenTask } from "../record-store.ts";
import type { AttemptRecord, EndedEntry, TaskRecord } from "../records.ts";
import type { State } from "../state/state.ts";
import { allows, hasEnded, statusesIn, TASK_STATUSES } from "../task-status.ts";
import type { ChangeablePage, Page, Query, TaskFilter, TaskSummary } from "../views.ts";
import { withoutHidden } from "./tasks-and-workers.ts";
import { waitDetailsIn } from "./waiting.ts";

type TasksQuery = Omit<Extract<Query, { readonly type: "tasks" }>, "type">;
type ChangeableQuery = Omit<Extract<Query, { readonly type: "changeable" }>, "type">;

/** Estimated bytes read for one page: about a thousand ended tasks with small inputs, or 20 ms. */
export const READ_BYTES_MAX = 2 * 1024 * 1024;
/** Cost of a task that is in memory. */
const LOOK_BYTES = 64;
/** Cost of an entry in a bucket. */
const ENTRY_BYTES = 256;
/** Cost of a row that was not found or not parsed. */
const MISS_BYTES = 1_536;
/** Estimated size of an ended task without its input. */
const RECORD_BYTES = 2_048;

const OPEN: ReadonlySet<string> = new Set(statusesIn("waiting", "leased"));

/** @param id a part of an id, or its beginning and its end with `…` between them; absent: any */
export function idMatcher(id = ""): (task_id: string) => boolean {
  const [first = "", last] = id.split("…");
  return (task_id) =>
    last === undefined ? task_id.includes(first) : task_id.startsWith(first) && task_id.endsWith(last);
}

/** Lists tasks, the newest first. The cursor is the sequence of the last task that was read. */
export function tasksPage(state: State, query: TasksQuery): Page<TaskSummary> {
  const { limit, cursor, statuses, id, name, unmatched } = query;
  const before = cursor === undefined ? undefined : Number(cursor);
  const waitDetails = waitDetailsIn(state);
  const shown = (task: TaskRecord): TaskSummary => ({
    ...taskSummary(state, task, query),
    ...waitDetails(task),
  });
  const hasId = idMatcher(id);
  const wanted = (task: OpenTask): boolean =>
    hasId(task.task_id) &&
    matches(state, task, query) &&
    (!unmatched || waitDetails(task).unmatched === true);
  // The index of waiting tasks has no names. A search reads their records instead, until the page has used its bytes.
  const candidates = name === undefined ? limit : READ_BYTES_MAX / RECORD_BYTES;
  const arrivals: Iterable<Arrival> =
    unmatched || statuses?.every((status) => OPEN.has(status)) === true
      ? newestOpen(state, before, candidates, wanted).map((task) => ({ sequence: task.sequence, task }))
      : state.newestTasks(before, { wanted: ({ task_id }) => hasId(task_id), mayMatch: textMatcher(query) });
  const page = new PageBuilder<TaskSummary>(limit);
  let last = 0;
  let read = 0;
  for (const { sequence, task } of arrivals) {
    const whole = task !== undefined && wanted(task) ? wholeOf(state, task) : undefined;
    if (whole !== undefined && (name === undefined || whole.name === name)) {
      if (page.full || !page.add(shown(whole))) return { items: page.items, next_cursor: String(last) };
      last = sequence;
    }
    if (whole !== undefined && name !== undefined) read += recordBytes(whole);
    else read += task === undefined && id !== undefined ? ENTRY_BYTES : costOf(task);
    if (read >= READ_BYTES_MAX) return { items: page.items, next_cursor: String(sequence) };
  }
  return { items: page.items };
}

/**
 * Ids of the tasks that can be cancelled, retried or deleted: the open ones by `sequence`, then the ended ones by the time of their end,
 * the newest first. The cursor is a sequence, or `e` and the position among the ended tasks.
 */
export function changeablePage(state: State, query: ChangeableQuery): ChangeablePage {
  const { action, cursor } = query;
  const statuses = TASK_STATUSES.filter(
    (status) => allows(status, action) && (query.statuses?.includes(status) ?? true),
  );
  const narrowed = { ...query, statuses };
  if (cursor?.startsWith("e")) return endedPage(state, narrowed, Number(cursor.slice(1)));
  const page = openPage(state, query, (task) => matches(state, task, narrowed));
  if (page.next_cursor !== undefined || !statuses.some(hasEnded)) return page;
  return { ...page, next_cursor: `e${state.ended.position.next}` };
}

function openPage(
  state: State,
  { limit, cursor, by }: ChangeableQuery,
  wanted: (task: OpenTask) => boolean,
): ChangeablePage {
  const found: OpenTask[] = [];
  const before = cursor === undefined ? undefined : Number(cursor);
  for (const task of newestOpen(state, before, limit, wanted)) {
    if (found.length === limit) return { ...byOwner(found, by), next_cursor: String(found.at(-1)?.sequence) };
    found.push(task);
  }
  return byOwner(found, by);
}

/** Ids of the tasks that the caller may change, and the number of the others. */
function byOwner(found: readonly OpenTask[], by: Caller | undefined): ChangeablePage {
  const items = found.filter((task) => mayChange(task, by)).map(({ task_id }) => task_id);
  const others = found.length - items.length;
  return others === 0 ? { items } : { items, others };
}

/** The queue of ended tasks has their statuses, so tasks with another status are not read. */
function endedPage(state: State, query: ChangeableQuery, before: number): ChangeablePage {
  const { statuses, limit, by } = query;
  function* places(): Iterable<EndedEntry & { readonly ordinal: number }> {
    for (const { ordinal, entry } of state.ended.newest(before))
      yield { ordinal, task_id: entry.task_id, at: entry.ended_at ?? entry.at, status: entry.status };
  }
  const wanted = ({ status }: EndedEntry): boolean => statuses?.includes(status) ?? true;
  const found: OpenTask[] = [];
  let last = before;
  let read = 0;
  for (const [entry, task] of state.findTasks(places(), { wanted, mayMatch: textMatcher(query) })) {
    if (found.length === limit || read >= READ_BYTES_MAX)
      return { ...byOwner(found, by), next_cursor: `e${last}` };
    last = entry.ordinal;
    read += wanted(entry) ? costOf(task) : ENTRY_BYTES;
    // A task that was retried and ended again has a newer entry.
    const isCurrent = task?.status === entry.status && isWhole(task) && task.completed_at === entry.at;
    if (isCurrent && matches(state, task, query)) found.push(task);
  }
  return byOwner(found, by);
}

/** Returns up to one more than `limit`, so that the caller sees whether another page follows. */
function newestOpen(
  state: State,
  before = Number.POSITIVE_INFINITY,
  limit: number,
  wanted: (task: OpenTask) => boolean,
): readonly OpenTask[] {
  let found: OpenTask[] = [];
  const keepNewest = (): void => {
    found.sort((a, b) => b.sequence - a.sequence);
    found = found.slice(0, limit + 1);
  };
  for (const task of state.openTasks()) {
    if (task.sequence >= before || !wanted(task)) continue;
    found.push(task);
    if (found.length > 2 * limit + 2) keepNewest();
  }
  keepNewest();
  return found;
}

function costOf(task: OpenTask | undefined): number {
  if (task === undefined) return MISS_BYTES;
  if (!hasEnded(task.status)) return LOOK_BYTES;
  return isWhole(task) ? recordBytes(task) : RECORD_BYTES;
}

function recordBytes({ input, input_bytes = 0, public_inputs, public_values = "" }: TaskRecord): number {
  // A large input has a record of its own, which is not read.
  return RECORD_BYTES + (input ? input_bytes : 0) + public_inputs.join("").length + public_values.length;
}

export function matches(state: State, task: OpenTask, filter: TaskFilter & WithCaller): boolean {
  const { statuses, circuit, worker_id, tag, created_before, created_after, by } = filter;
  if (!maySee(task, by)) return false;
  if (statuses !== undefined && !statuses.includes(task.status)) return false;
  if (circuit !== undefined && task.circuit !== circuit) return false;
  if (tag !== undefined && !task.tags?.includes(tag)) return false;
  if (filter.attempted && task.attempts.length === 0) return false;
  if (created_before !== undefined && task.created_at >= created_before) return false;
  if (created_after !== undefined && task.created_at <= created_after) return false;
  return worker_id === undefined || task.attempts.some(isAttemptOf(state, task, worker_id));
}

/** A pool's id covers the workers of its commands. A pool that was stopped has removed them, so only their names are left. */
function isAttemptOf(state: State, { circuit }: OpenTask, id: string) {
  return ({ worker_id }: Pick<AttemptRecord, "worker_id">): boolean => {
    if (!worker_id.startsWith(`${id}.`)) return worker_id === id;
    const worker = state.workers.get(worker_id);
    if (worker !== undefined) return isCommandOf(id, worker);
    const group = worker_id.slice(id.length + 1);
    return group === circuit || state.circuits.get(group) !== undefined;
  };
}

/** Tells from the JSON text of a record whether it can match, which is several times faster than parsing it. */
function textMatcher(filter: TaskFilter & Pick<TasksQuery, "name">): (json: string) => boolean {
  const { statuses, circuit, worker_id, tag, name } = filter;
  const field = (key: string, value: string): string => `"${key}":${JSON.stringify(value)}`;
  const all = [
    ...(circuit === undefined ? [] : [field("circuit", circuit)]),
    ...(worker_id === undefined ? [] : [field("worker_id", worker_id).slice(0, -1)]),
    ...(tag === undefined ? [] : [JSON.stringify(tag)]),
    ...(name === undefined ? [] : [field("name", name)]),
  ];
  const any = statuses?.map((status) => field("status", status)) ?? [""];
  return (json) => all.every((text) => json.includes(text)) && any.some((text) => json.includes(text));
}

function wholeOf(state: State, task: TaskRecord | OpenTask): TaskRecord {
  if (isWhole(task)) return task;
  const whole = state.task(task.task_id);
  if (whole === undefined) throw new Error(`task ${task.task_id} is open, but has no record`);
  return whole;
}

function taskSummary(state: State, task: TaskRecord, { worker_id, by }: TasksQuery): TaskSummary {
  const { attempts, proof: _, public_values: _v, ...rest } = withoutHidden(task, by);
  const outcome =
    worker_id === undefined ? undefined : attempts.findLast(isAttemptOf(state, task, worker_id))?.outcome;
  return outcome === undefined ? rest : { ...rest, worker_outcome: outcome };
}
