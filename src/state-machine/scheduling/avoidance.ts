/**
 * Which workers may take a task that has failed. One that has not failed it may take it at once. The others wait for their backoff, and
 * leave the task to another online worker in three cases: for its last attempt, after a lack of memory, and in its last round.
 *
 * The answer depends on the workers and on a key, but not on time: `advance-tasks` changes the task when one of its times has passed.
 * So the queue keeps tasks with the same key together, and a worker skips all of them at once.
 */

import { type Avoiding, isWhole, type OpenTask } from "../record-store.ts";
import { type Failing, type Instant, isDoubted, type WorkerFailure, type WorkerRecord } from "../records.ts";
import { AvoidedByRules9, avoidingByRules9, type RivalsByRules9 } from "./legacy/avoidance.ts";

/** The workers of one circuit that could be granted a task. */
export interface Rivals extends RivalsByRules9 {
  online(): readonly WorkerRecord[];
}

/** The lists have ids of workers. They are empty where they have no effect, so that many tasks share a key. */
interface Key {
  readonly doubted: boolean;
  readonly backing_off: readonly string[];
  /** These leave the task to any worker that is neither among them nor `unable`. */
  readonly spent: readonly string[];
  /** Absent if it is empty, because the size of the keys of rules 10 must not change. */
  readonly unable?: readonly string[];
  /** These leave the task to any worker that is not among the `failed`. */
  readonly leaving: readonly string[];
  readonly failed: readonly string[];
  /** The last round awaits no worker that joined later. Spot machines could otherwise pass the task on for ever. */
  readonly joined_by: Instant | undefined;
}

/** Where doubted tasks stand for a worker: it gets none, gets them only if there are no others, or gets them like any task. */
export function doubtedFor(worker: WorkerRecord, now: Instant): "withheld" | "last" | "in-order" {
  if (now < (worker.paused_until ?? now)) return "withheld";
  return now < (worker.yields_until ?? now) ? "last" : "in-order";
}

/** Returns what the queue needs of a task's failures; undefined if it has none. */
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

/** Returns `failing` without the times that have passed. */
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
  /** By rules 9, a task can await only idle workers. */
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
