/**
 * Decides which workers may take a task that has failed before. A worker that has not failed the task may take it at once. A worker that
 * has failed it waits for a backoff. It is also excluded while another online worker could do better, in three cases: the task has one
 * attempt left, the worker lacked memory, or the task is in its last round (its final try on each worker).
 *
 * The decision depends on the online workers and on a key that summarises the task's failures. It does not depend on the time, because
 * the command `advance-tasks` rewrites the task when a backoff ends. The queue can therefore group tasks by key, and skip a whole group
 * for a worker that is excluded from it.
 */

import { type Avoiding, isWhole, type OpenTask } from "../record-store.ts";
import { type Failing, type Instant, isDoubted, type WorkerFailure, type WorkerRecord } from "../records.ts";
import { AvoidedByRules9, avoidingByRules9, type RivalsByRules9 } from "./legacy/avoidance.ts";

/** The workers that serve a task's circuit and meet its needs. One of them may get the task in place of the worker that asks. */
export interface Rivals extends RivalsByRules9 {
  online(): readonly WorkerRecord[];
}

/** Summarises a task's failures. The lists hold worker ids. A list that cannot affect the decision is left empty, so that more tasks share a key. */
interface Key {
  /** The task has failed at least twice. */
  readonly doubted: boolean;
  /** Workers whose backoff for this task has not ended. */
  readonly backing_off: readonly string[];
  /** Workers that used up an attempt of a task with one attempt left. Any worker that is not in `spent` or `unable` goes first. */
  readonly spent: readonly string[];
  /**
   * Workers that failed the task without using up an attempt. The field is omitted when it is empty, because a key's length counts against
   * a memory limit, and logs of rules 10 must replay with the same lengths.
   */
  readonly unable?: readonly string[];
  /** Workers that lacked memory, or failed in the last round. Any worker that is not in `failed` goes first. */
  readonly leaving: readonly string[];
  readonly failed: readonly string[];
  /** The start of the last round. Workers that joined later do not go first, or a stream of new spot machines would keep the task open for ever. */
  readonly joined_by: Instant | undefined;
}

/**
 * Says how a worker gets tasks that have failed twice: not at all while it is paused, only after all other tasks during its cooldown
 * (`yields_until`), and otherwise in the usual order.
 */
export function doubtedFor(worker: WorkerRecord, now: Instant): "withheld" | "last" | "in-order" {
  if (now < (worker.paused_until ?? now)) return "withheld";
  return now < (worker.yields_until ?? now) ? "last" : "in-order";
}

/** Returns the key under which the queue groups this task, and when that key next changes. Returns undefined if the task has never failed. */
export function avoidingOf(task: OpenTask): Avoiding | undefined {
  if (!isWhole(task)) return task.avoiding;
  if (task.failing === undefined) return task.avoids && avoidingByRules9(task.avoids);
  const { workers, hurries, hurries_at, overdue_at, queued_at } = task.failing;
  const ids = (has: (one: WorkerFailure) => unknown): string[] =>
    workers.filter(has).map((one) => one.worker_id);
  const doubted = isDoubted(task);
  const backing_off = ids((one) => one.repeat_at);
  const is_last = task.attempts_spent + 1 === task.max_attempts;
  const spent = ids((one) => !hurries && is_last && one.spent);
  const leaving = ids((one) => !hurries && !one.awaited && (one.lacks_memory || overdue_at !== undefined));
  const failed = ids((one) => !one.awaited && leaving.length > 0);
  const unable = ids((one) => spent.length > 0 && one.unable && !one.spent);
  const key: Key = {
    doubted,
    backing_off,
    spent,
    leaving,
    failed,
    joined_by: overdue_at,
    ...(unable.length > 0 && { unable }),
  };
  const is_left = spent.length + leaving.length > 0;
  const times = [...workers.map((one) => one.repeat_at), is_left ? hurries_at : undefined].filter(
    (at) => at !== undefined,
  );
  return {
    key: doubted || is_left || backing_off.length > 0 ? JSON.stringify(key) : "",
    ...(doubted && { doubted }),
    ...(times.length > 0 && { step_at: Math.min(...times) }),
    ...(queued_at !== undefined && { queued_at }),
  };
}

/** Removes the backoffs that have ended. Sets `hurries` once half the time to the task's deadline has passed, which lifts the exclusions. */
export function failingAt({ hurries_at, ...failing }: Failing, now: Instant): Failing {
  const workers = failing.workers.map(({ repeat_at = now, ...one }) =>
    repeat_at > now ? { ...one, repeat_at } : one,
  );
  if (hurries_at === undefined) return { ...failing, workers };
  return { ...failing, workers, ...(hurries_at > now ? { hurries_at } : { hurries: true }) };
}

/** The parsed form of a key of {@link avoidingOf}. */
export interface Avoided {
  readonly doubted: boolean;
  /** Only keys of rules 9 set this. It says which other workers go first, such as only idle ones. */
  readonly awaits?: AvoidedByRules9["awaits"];
  /** Why the worker does not get the task now; undefined if it does. */
  obstacle(worker: WorkerRecord, rivals: Rivals, rules: number): "backoff" | "rest" | "rival" | undefined;
}

export function avoidedBy(key: string): Avoided {
  if (key.startsWith("[")) return new AvoidedByRules9(key);
  const {
    doubted,
    backing_off,
    spent,
    unable = [],
    leaving,
    failed,
    joined_by = Infinity,
  } = JSON.parse(key) as Key;
  return {
    doubted,
    obstacle({ worker_id }, rivals) {
      const hasRivalBeside = (ids: readonly string[]) =>
        rivals
          .online()
          .some((one) => !ids.includes(one.worker_id) && (one.first_registered_at ?? 0) <= joined_by);
      if (spent.includes(worker_id) && hasRivalBeside([...spent, ...unable])) return "rival";
      if (leaving.includes(worker_id) && hasRivalBeside(failed)) return "rival";
      return backing_off.includes(worker_id) ? "backoff" : undefined;
    },
  };
}
