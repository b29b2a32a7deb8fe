/** Tracks the progress of a "run": the set of tasks that share a tag. */
import type { Overview } from "../../../api/overview.ts";
import type { List, TaskView } from "../../../api/tasks.ts";
import { hasEnded, type TaskStatus } from "../../../state-machine/task-status.ts";

type Counted = Pick<TaskView, "task_id" | "status" | "completed_at"> &
  Partial<Pick<TaskView, "circuit" | "waiting" | "error">>;

export interface Run {
  readonly tasks: Partial<Readonly<Record<TaskStatus, number>>>;
  readonly total: number;
  readonly ended: number;
  /** False if the search stopped early, so older tasks may be missing from the counts. */
  readonly whole: boolean;
  /** The id of the run's oldest task. */
  readonly oldest: string | undefined;
  /** The most recent completion times, in ascending order. */
  readonly ends: readonly number[];
  /** The circuits of the run's unfinished tasks. */
  readonly circuits?: ReadonlySet<string>;
  /** Set if an unfinished task is waiting to be retried after a machine fault. */
  readonly fault?: { readonly error?: string | undefined } | undefined;
}

/**
 * We estimate throughput from only this many recent completions, because workers come and go, and a cached
 * task may have finished days ago.
 */
const ENDS_MAX = 20;

/**
 * Counts a run's tasks page by page, newest first.
 *
 * @param before The previous count, if any. We stop at its oldest task, because it would take many requests
 *   to confirm again that no older task has the tag.
 */
export async function countRun(
  read: (cursor: string | undefined) => Promise<List<Counted>>,
  pagesMax: number,
  before: Run | undefined,
): Promise<Run> {
  const tasks: Partial<Record<TaskStatus, number>> = {};
  const run = { total: 0, ended: 0, whole: false, oldest: undefined as string | undefined };
  let ends: number[] = [];
  const circuits = new Set<string>();
  let fault: Run["fault"];
  let cursor: string | undefined;
  for (let page = 0; page < pagesMax; page++) {
    const { items, next_cursor } = await read(cursor);
    for (const { task_id, status, completed_at, circuit = "", waiting, error } of items) {
      tasks[status] = (tasks[status] ?? 0) + 1;
      run.total++;
      run.oldest = task_id;
      if (hasEnded(status)) run.ended++;
      else circuits.add(circuit);
      if (waiting?.fault) fault ??= { error };
      if (status === "completed" && completed_at !== undefined) ends.push(Date.parse(completed_at));
    }
    ends = ends.sort((one, other) => one - other).slice(-ENDS_MAX);
    cursor = next_cursor;
    const isKnown = items.some(({ task_id }) => task_id === before?.oldest);
    run.whole = cursor === undefined || (isKnown && before?.whole === true);
    if (cursor === undefined || isKnown) break;
  }
  return { ...run, tasks, ends, circuits, fault };
}

/**
 * Returns the worker fault that is stalling the run, if any. A tenant's overview omits circuits, so tenants
 * see only the faults on their own tasks.
 */
export function repairOf({ circuits = new Set(), fault }: Run, seen: Overview | undefined): Run["fault"] {
  if (seen?.circuits === undefined) return fault;
  return Object.entries(seen.circuits).find(([name, { repair }]) => repair && circuits.has(name))?.[1].repair;
}

/**
 * Estimates the remaining milliseconds. Returns undefined if the count is incomplete, nothing is being
 * proved, or too few tasks have completed.
 */
export function timeLeft({ tasks, total, ended, whole, ends }: Run): number | undefined {
  const gaps = ends.slice(1).map((end, nth) => end - (ends[nth] ?? end));
  if (!whole || gaps.length < 2 || (tasks.assigned ?? 0) + (tasks.in_progress ?? 0) === 0) return undefined;
  // Discard the longest gap, which may be the pause between an earlier run and this one.
  const sum = gaps.reduce((all, gap) => all + gap) - Math.max(...gaps);
  return ((total - ended) * sum) / (gaps.length - 1);
}
