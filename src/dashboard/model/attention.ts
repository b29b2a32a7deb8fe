/** Groups failed and blocked tasks by cause, for the overview. */

import { endingOf, withoutCode } from "../../api/attempt-text.ts";
import type { Blocker } from "../../api/blockers.ts";
import { headline } from "../../api/headline.ts";
import type { TaskView } from "../../api/tasks.ts";

type Failed = Pick<TaskView, "name" | "error" | "error_code" | "worker_id" | "circuit" | "completed_at">;

export interface FailureGroup {
  /**
   * What went wrong, phrased to follow the worker's name, such as "took too long". Undefined if the cluster
   * itself failed the tasks.
   */
  readonly reason: string | undefined;
  /** The worker on which the tasks failed, if any. */
  readonly worker_id: string | undefined;
  readonly circuit: string;
  readonly count: number;
  /** The first few task names in the group. Unnamed tasks are skipped. */
  readonly names: readonly string[];
  /** When the group's most recent failure occurred. */
  readonly last: string | undefined;
  /** The prover's message about the failure, in one line. */
  readonly message: string | undefined;
  /** Whether every task in the group failed with the same `message`. */
  readonly alike: boolean;
}

/** Describes a failure by its code. Provers can define their own codes. */
function reasonOf({ error_code: code }: Failed): string | undefined {
  if (code === undefined) return "gave no reason";
  if (code === "parent-failed" || code === "given-up") return undefined;
  return endingOf(code)?.words ?? `reported “${code}”`;
}

const NAMES_MAX = 3;
const WITH_ANCESTOR =
  "An earlier step of the pipeline finished without a result. Each task's page shows which one.";

function messageOf({ error = "", error_code }: Failed): string | undefined {
  if (error_code === "parent-failed") return WITH_ANCESTOR;
  return headline(withoutCode(error, error_code)) || undefined;
}

/**
 * Groups tasks by failure reason, worker and circuit. The largest group comes first, except that tasks that
 * failed only because of an ancestor come last.
 */
export function failureGroups(tasks: readonly Failed[]): readonly FailureGroup[] {
  const groups = new Map<string, FailureGroup>();
  for (const task of tasks) {
    const { worker_id, circuit, completed_at } = task;
    const reason = reasonOf(task);
    const key = JSON.stringify([task.error_code, worker_id, circuit]);
    const own = { last: completed_at, message: messageOf(task) };
    const { count, last, message, alike } = groups.get(key) ?? { count: 0, alike: true, ...own };
    const newest = (completed_at ?? "") > (last ?? "") ? own : { last, message };
    const same = alike && message === own.message;
    const names = [...(groups.get(key)?.names ?? []), task.name ?? []].flat().slice(0, NAMES_MAX);
    groups.set(key, { reason, worker_id, circuit, names, count: count + 1, alike: same, ...newest });
  }
  const follows = ({ message }: FailureGroup): number => Number(message === WITH_ANCESTOR);
  return [...groups.values()].sort((one, other) => follows(one) - follows(other) || other.count - one.count);
}

/** Chooses the groups to show: the first of each circuit, and others while there are fewer than `max`. */
export function shownGroups(groups: readonly FailureGroup[], max: number): readonly FailureGroup[] {
  const firsts = groups.filter((group) => groups.find(({ circuit }) => circuit === group.circuit) === group);
  const others = groups.filter((group) => !firsts.includes(group)).slice(0, Math.max(0, max - firsts.length));
  return groups.filter((group) => firsts.includes(group) || others.includes(group));
}

/** Formats the task names as a suffix for a heading such as "3 tasks failed". */
export function namesOf({ names, count }: FailureGroup): string {
  return names.length === 0 ? "" : `: ${names.join(", ")}${count > names.length ? ", …" : ""}`;
}

/** Describes a group's failure. If its tasks have different messages, one is shown as an example. */
export function detailOf({ worker_id, reason, message, alike }: FailureGroup): string {
  if (reason === undefined) return message ?? "";
  const what = `${worker_id ?? "A worker"} ${reason}`;
  if (message === undefined) return what;
  return alike ? `${what}: ${message}` : `${what}, with different messages. One of them: ${message}`;
}

type Open = Pick<TaskView, "status" | "circuit" | "paused" | "unmatched" | "waiting">;

function blockerKindOf({ status, paused, unmatched, waiting }: Open): Blocker["kind"] | undefined {
  if (paused) return "paused";
  if (status !== "pending") return undefined;
  if (waiting?.for === "worker") return "no-worker";
  return unmatched ? "unmatched" : undefined;
}

/** Finds what blocks these tasks. A token that can't see the circuits' totals learns it this way. */
export function blockersAmong(tasks: readonly Open[]): readonly Blocker[] {
  const blockers = new Map<string, Blocker>();
  for (const task of tasks) {
    const kind = blockerKindOf(task);
    const key = `${kind} ${task.circuit}`;
    if (kind !== undefined)
      blockers.set(key, { kind, circuit: task.circuit, tasks: (blockers.get(key)?.tasks ?? 0) + 1 });
  }
  return [...blockers.values()].sort((one, other) => other.tasks - one.tasks);
}
