/**
 * Failure handling in state machine version 9, retained for replaying old logs. Only failures caused by the
 * task count toward `max_attempts`. After any failure, the task avoids that worker
 * (`scheduling/legacy/avoidance.ts`). Machine faults fail a task only after a long wait, and once every
 * eligible worker has tried it.
 */

import type {
  AttemptRecord,
  Avoidance,
  FailedWorker,
  Instant,
  TaskRecord,
  WorkerRecord,
} from "../records.ts";
import { avoidanceAt, TURN, turnOf } from "../scheduling/legacy/avoidance.ts";
import { needsOf } from "../scheduling/needs.ts";
import type { State } from "../state/state.ts";
import { backoff, spends, taskEnd } from "../state/task-lifecycle.ts";

export const FAULT_WAIT_MS_DEFAULT = 24 * 3_600_000;
/**
 * How long a failed task is reserved for other idle workers. An idle worker that hasn't pulled it by then is
 * probably gone.
 */
export const AWAITS_IDLE_MS = 10_000;
/**
 * A worker's cooldown for a task, as a multiple of its last attempt's duration. This limits the task to a
 * tenth of the worker's time.
 */
const COOLDOWN_FACTOR = 9;
/** The number of failed workers that a task remembers. */
const FAILED_WORKERS_MAX = 128;
/**
 * Limits the total size of all waiting tasks' failed-worker lists. An entire backlog can fail on an entire
 * fleet, and we can't reject failure reports.
 */
export const AVOIDANCE_BYTES_MAX = 16_000_000;

interface Fault {
  /**
   * The machine ran out of memory. Neither a restart nor a successful proof of another task shows that this
   * has been fixed.
   */
  readonly lacks_memory?: boolean;
  readonly fault_wait_ms?: number | undefined;
}

/**
 * Decides which workers a task avoids, or fails it.
 *
 * @param task The task, already returned to `pending` after `attempt` failed.
 */
export function afterFailureByRules9(
  state: State,
  task: TaskRecord,
  attempt: AttemptRecord,
  fault: Fault,
): TaskRecord {
  const { now } = state;
  const { task_id, circuit, avoids: before, deadline, not_before = now } = task;
  const { worker_id, cause } = attempt;
  const serving = [...state.capacity.serving(circuit, needsOf(task))];
  const again = before?.workers.some((one) => one.worker_id === worker_id) === true;
  const firstFaultAt = before?.first_fault_at ?? (cause && now);
  const { fault_wait_ms = FAULT_WAIT_MS_DEFAULT } = fault;
  const overdue = firstFaultAt !== undefined && now >= firstFaultAt + fault_wait_ms;
  // Once the machine fault wait has elapsed, every worker tries the task once more, because a worker may have
  // been repaired since it failed.
  const round = before?.last_round ? "goes-on" : overdue ? "begins" : "begins-with-a-repeat";
  // Lift the restrictions halfway to the deadline, so that workers that have failed still have time to retry.
  const latest = deadline === undefined ? Number.POSITIVE_INFINITY : Math.floor((now + deadline) / 2);
  const repeats = again && cause !== undefined;
  const backoffUntil = repeats ? now + backoff(task_id, task.grants) : (before?.backoff_until ?? now);
  // In the last round, give paused workers time to pull the task before workers that have already tried it
  // can retry.
  const yieldsUntil = overdue ? backoffUntil + 2 * PAUSE_MAX_MS : now;
  const restUntil = repeats
    ? Math.min(Math.max(yieldsUntil, now + cooldownMs(task, attempt, now)), latest)
    : now;
  const workers = failedWorkers(
    before?.workers ?? [],
    state.workers.get(worker_id),
    { cause: fault.lacks_memory ? undefined : cause, round, rest_until: restUntil },
    serving,
  );
  if (
    cause &&
    overdue &&
    before?.first_fault_at !== undefined &&
    allHaveTried(workers, serving, firstFaultAt + fault_wait_ms)
  ) {
    const error = `no-capable-worker: the task has failed on all its workers since ${new Date(firstFaultAt).toISOString()}; the last fault, on ${worker_id}: ${attempt.error}`;
    const { not_before: _, avoids: _a, ...rest } = task;
    return { ...rest, status: "failed", ...taskEnd(state), worker_id, error };
  }

  const isLast = task.attempts_spent > 0 && task.attempts_spent + 1 === task.max_attempts;
  const awaitsBusy = cause === "machine" || before?.awaits === "busy" || overdue;
  const awaits = isLast ? "trusted" : awaitsBusy ? "busy" : "idle";
  const awaitsUntil = awaits === "idle" ? Math.max(not_before, backoffUntil) + AWAITS_IDLE_MS : latest;
  // At the memory limit, the task forgets its other failed workers. It also moves to the back of the queue,
  // or those workers would retry it ahead of everything else.
  const forgets = workers.length > 1 && state.tasks.queue.retry_bytes >= AVOIDANCE_BYTES_MAX;
  const queuedAt = repeats || forgets ? Math.max(now, backoffUntil) : before?.queued_at;
  const avoids: Avoidance = {
    workers: forgets ? workers.filter((one) => one.worker_id === worker_id) : workers,
    backoff_until: backoffUntil,
    awaits,
    ...(Number.isFinite(awaitsUntil) && { awaits_until: awaitsUntil }),
    ...(firstFaultAt !== undefined && { first_fault_at: firstFaultAt }),
    ...(overdue && { last_round: true }),
    ...(queuedAt !== undefined && { queued_at: queuedAt }),
  };
  return { ...task, avoids: avoidanceAt(avoids, now) };
}

/**
 * Returns the worker's cooldown for this task. Its first attempt has no cooldown, so we double the cooldown
 * after its second attempt to compensate.
 */
function cooldownMs({ attempts }: TaskRecord, attempt: AttemptRecord, now: Instant): number {
  // The task was only prefetched, so it hasn't used any of the worker's proving time.
  if (attempt.phase === "waiting") return 0;
  const tries = attempts.filter((one) => one.worker_id === attempt.worker_id && spends(one)).length;
  const triedMs = now - (attempt.proving_at ?? attempt.granted_at);
  return (tries <= 2 ? 2 : 1) * COOLDOWN_FACTOR * triedMs;
}

interface Failure {
  /** The failure's cause, or undefined if the task would still fail after the worker recovers. */
  readonly cause: FailedWorker["cause"];
  readonly round: "goes-on" | "begins" | "begins-with-a-repeat";
  readonly rest_until: Instant;
}

/**
 * Adds the worker to the task's list of failed workers. A recovery lets the worker retry early, but only
 * once.
 */
function failedWorkers(
  before: readonly FailedWorker[],
  worker: WorkerRecord | undefined,
  { cause, round, rest_until }: Failure,
  serving: readonly WorkerRecord[],
): readonly FailedWorker[] {
  if (worker === undefined) return before;
  const { worker_id, recovered_at = 0 } = worker;
  const own = before.find((one) => one.worker_id === worker_id);
  const mayRecover = cause !== undefined && (own === undefined || own.recovered_at === recovered_at);
  let others = before.filter((one) => one !== own);
  const begins =
    round === "begins" || (round === "begins-with-a-repeat" && turnOf(own, worker) === TURN.latest);
  if (begins) others = others.map((one) => ({ ...one, earlier: true }));
  if (others.length >= FAILED_WORKERS_MAX) {
    const online = new Set(serving.map((one) => one.worker_id));
    others = others.filter((one) => online.has(one.worker_id)).slice(0, FAILED_WORKERS_MAX - 1);
  }
  const failed = { worker_id, rest_until, ...(cause && { cause }), ...(mayRecover && { recovered_at }) };
  return [...others, failed].sort((a, b) => (a.worker_id < b.worker_id ? -1 : 1));
}

/**
 * Whether every worker has tried the task in this round. Workers that registered after the wait are ignored,
 * or machines that keep registering under new IDs would keep the task open forever.
 */
function allHaveTried(
  failed: readonly FailedWorker[],
  serving: readonly WorkerRecord[],
  waitEnd: Instant,
): boolean {
  const byId = new Map(failed.map((one) => [one.worker_id, one]));
  const counted = serving.filter(({ first_registered_at = 0 }) => first_registered_at <= waitEnd);
  const awaited = counted.filter((worker) => turnOf(byId.get(worker.worker_id), worker) !== TURN.latest);
  // Don't wait for more workers than the task can remember.
  return awaited.length <= Math.max(0, counted.length - FAILED_WORKERS_MAX);
}

/**
 * The maximum pause when the task is more likely at fault than the machine. This pause only rate-limits
 * failures.
 */
const SHORT_PAUSE_MS = 1_000;
const PAUSE_MAX_MS = 60_000;

/** Returns the pause length: one second for every ten failures, up to `maxMs`. */
function pauseDurationMs(failures: number, maxMs: number): number {
  return Math.min(maxMs, 1_000 * Math.floor(failures / 10));
}

/**
 * Counts a failure against the worker, and pauses it if necessary.
 *
 * @param task The record from before the attempt ended.
 */
export function recordFailureByRules9(
  state: State,
  task: TaskRecord,
  attempt: AttemptRecord,
  fault: Fault,
): void {
  const worker = state.workers.get(attempt.worker_id);
  if (worker === undefined) return;
  const { failures: before = 0 } = worker;
  const suspect = suspectsMachine(task, attempt, fault);
  const maxMs = suspect ? PAUSE_MAX_MS : SHORT_PAUSE_MS;
  const failures = suspect || pauseDurationMs(before, maxMs) < maxMs ? before + 1 : before;
  const pauseMs = pauseDurationMs(failures, maxMs);
  const next = { ...worker, failures, ...(pauseMs > 0 && { paused_until: state.now + pauseMs }) };
  // Emit an event only when the pause gets longer.
  if (pauseMs > pauseDurationMs(before, maxMs)) state.workers.put(next);
  else state.workers.putSilently(next);
}

/**
 * Whether a failure suggests a broken machine. It doesn't if the task is too large, couldn't be downloaded,
 * or has been blamed for a failure before.
 */
function suspectsMachine(before: TaskRecord, { cause }: AttemptRecord, { lacks_memory }: Fault): boolean {
  return cause === undefined ? before.attempts_spent === 0 : cause === "machine" && !lacks_memory;
}
