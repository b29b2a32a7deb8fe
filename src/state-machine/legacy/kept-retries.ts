/**
 * Which task of a circuit a worker gets by the rules before version 9. Other workers have a first chance to retry a task that this one
 * failed. From version 7, half of a task's attempts are kept for them even if they are busy.
 */
import type { Instant, TaskRecord, WorkerRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { Waiting } from "../scheduling/task-queue.ts";
import type { State } from "../state/state.ts";
import { isWorking } from "../state/worker-capacity.ts";
import { failedOn } from "./uncounted-failures.ts";

/** After this time, the worker that failed a task can receive it again, although others have free slots. */
const RETRY_ELSEWHERE_MS = 10_000;
/** The same wait while the other workers are busy. It applies to the second half of the attempts, and after a machine's fault. */
const WAIT_FOR_BUSY_MS = 3_600_000;
/** The most records of a circuit that one grant reads. */
const READ_MAX = 64;
/** The most tasks of a circuit that one grant skips. */
const PASSED_OVER_MAX = 1_000;

interface Failures {
  readonly failed: ReadonlySet<string>;
  readonly waiting_since: Instant;
  /** Until then the task waits for other workers, although they are busy. */
  readonly busy_until: Instant;
}

const known = new WeakMap<Waiting, Failures>();

/** Takes the task out of the queue, and adds those that it skips to `passed_over`. */
export function firstByRules8(
  state: State,
  worker: WorkerRecord,
  circuit: string,
  now: Instant,
  passed_over: Waiting[],
): Waiting | undefined {
  const most = state.rules >= RULE.awaitsBusyWorkers ? PASSED_OVER_MAX : READ_MAX;
  let kept: Waiting | undefined;
  for (let looked = 0; looked <= most; looked++) {
    const entry = state.tasks.queue.pop(circuit, now, worker);
    if (entry === undefined) return undefined;
    const unread = looked > READ_MAX && entry.tried_by.includes(worker.worker_id);
    if (!unread && (entry.deadline ?? Number.POSITIVE_INFINITY) > now) {
      if (entry.tried_by.length === 0 || !isKeptForOthers(state, worker, entry, now)) return entry;
      kept ??= entry;
    }
    passed_over.push(entry);
  }
  // So many tasks are kept for other workers that this one would get nothing, so it gets the first of them.
  if (state.rules < RULE.awaitsBusyWorkers || kept === undefined) return undefined;
  passed_over.splice(passed_over.indexOf(kept), 1);
  return kept;
}

function isKeptForOthers(state: State, { worker_id }: WorkerRecord, entry: Waiting, now: Instant): boolean {
  const failures = known.get(entry) ?? failuresOf(state.requireTask(entry.task_id));
  known.set(entry, failures);
  const { failed, waiting_since, busy_until } = failures;
  if (!failed.has(worker_id)) return false;
  const { capacity, rules } = state;
  const awaits_busy = rules >= RULE.awaitsBusyWorkers && now < busy_until;
  const awaits_idle = now < waiting_since + RETRY_ELSEWHERE_MS;
  for (const other of capacity.serving(entry.circuit, entry.lane.needs)) {
    if (failed.has(other.worker_id) || !isWorking(other)) continue;
    if (capacity.free(other) === 0 ? awaits_busy : awaits_idle) return true;
  }
  return false;
}

function failuresOf({ attempts, attempts_spent, max_attempts, not_before, deadline }: TaskRecord): Failures {
  const waiting_since = Math.max(not_before ?? 0, attempts.at(-1)?.ended_at ?? 0);
  const needs_another = attempts.some(({ cause }) => cause === "machine");
  // A client that retries a task removes `not_before`: it wants an attempt now.
  const waits = not_before !== undefined && (needs_another || 2 * attempts_spent >= max_attempts);
  // Of the time until a deadline, half is left for the workers that have failed the task.
  const left = deadline === undefined ? WAIT_FOR_BUSY_MS : Math.max(0, deadline - waiting_since) / 2;
  return {
    failed: failedOn({ attempts }),
    waiting_since,
    busy_until: waits ? waiting_since + Math.min(WAIT_FOR_BUSY_MS, left) : 0,
  };
}
