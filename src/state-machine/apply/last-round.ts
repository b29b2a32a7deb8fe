/**
 * Prevents endless retries of a task whose failures don't count toward `max_attempts`. Once the task has been
 * failing for `MACHINE_FAULT_WAIT_MS`, it enters a "last round", in which every online worker tries it once
 * more. If they all fail, so does the task.
 *
 * This file also limits the memory used to track which workers have failed each task.
 */
import type { Failing, FailureCause, Instant, TaskRecord, WorkerFailure } from "../records.ts";
import { RULE } from "../rules.ts";
import { needsOf } from "../scheduling/needs.ts";
import type { State } from "../state/state.ts";
import { type AttemptEnd, BACKOFF_MAX_MS, spends } from "../state/task-lifecycle.ts";

const HOUR_MS = 3_600_000;
/**
 * Caps the gap between two failures at `MACHINE_FAULT_WAIT_MS` divided by this number (or the longest
 * backoff, if that is longer), so that a period with no workers online adds little to a task's failing time.
 */
const GAPS_PER_WAIT = 10;
const FAILED_WORKERS_MAX = 128;
/**
 * The maximum number of failed workers that a task tracks during its last round. This is higher than the
 * usual limit, and is enough for 50 machines with 8 GPUs each and one pool per GPU.
 */
const ROUND_WORKERS_MAX = 512;
/**
 * Limits the total size of the queue keys that record which workers each waiting task excludes. We need a
 * limit because every task in the backlog could fail on every worker, and we can't reject failure reports.
 */
export const AVOIDANCE_BYTES_MAX = 16_000_000;
/**
 * Up to this many tasks may stay in their last round even if `AVOIDANCE_BYTES_MAX` is exceeded, so that
 * failing tasks still finish.
 */
const ROUNDS_MIN = 64;

/**
 * Returns the maximum time that one failure can add to a task's failing time. It is never less than the
 * longest backoff, because otherwise even a short fault wait would take ten backoffs to elapse.
 */
export function longestGap(waitMs: number): number {
  return Math.max(BACKOFF_MAX_MS, Math.floor(waitMs / GAPS_PER_WAIT));
}

/**
 * Adds the time since the previous uncounted failure to the task's failing time. Once the total reaches
 * `waitMs`, starts the last round.
 */
export function withFailingTime(
  state: State,
  failing: Failing,
  waitMs: number,
  cause: FailureCause,
): Failing {
  const { now } = state;
  if (failing.failed_at === undefined) {
    // If `failing_ms` is already set, an earlier round was postponed, for example because a worker was lost.
    // Cap it, so that the task must keep failing for another half of `waitMs` before the next round.
    const kept = failing.failing_ms && { failing_ms: Math.min(failing.failing_ms, Math.floor(waitMs / 2)) };
    return { ...failing, failed_at: now, ...kept };
  }
  const gapMaxMs = longestGap(waitMs);
  const gapMs = Math.min(now - failing.failed_at, gapMaxMs);
  const timed = { ...failing, failed_at: now, failing_ms: (failing.failing_ms ?? 0) + gapMs };
  if (failing.overdue_at === undefined) {
    const overdueAt = timed.failing_ms >= waitMs ? roundStart(state, waitMs) : undefined;
    return overdueAt === undefined ? timed : { ...timed, overdue_at: overdueAt, workers: [] };
  }
  if (state.rules < RULE.exactRounds || cause !== "transient") return timed;
  return { ...timed, transient_ms: (failing.transient_ms ?? 0) + gapMs };
}

/**
 * Returns the start time for a new round, or undefined if memory is too low. A round starts only while less
 * than half of the memory budget is in use. Without that headroom, rounds would keep evicting each other.
 */
function roundStart(state: State, waitMs: number): Instant | undefined {
  if (state.rules < RULE.exactRounds) return roundStartByRules12(state.now, isFull(state), waitMs);
  return budgetUsage(state) < 1 / 2 ? state.now : undefined;
}

/**
 * Returns a round's start time under version 12 and earlier. The time is part of the task's queue key, so
 * when memory is low, we round it up to let tasks share keys. A later start means that the round also waits
 * for workers that register in the meantime.
 */
function roundStartByRules12(now: Instant, isFull: boolean, waitMs: number): Instant {
  const stepMs = isFull ? Math.max(HOUR_MS, waitMs) : 1;
  return Math.ceil(now / stepMs) * stepMs;
}

function isFull({ tasks }: State): boolean {
  return tasks.queue.retry_bytes >= AVOIDANCE_BYTES_MAX;
}

/** Returns the fraction of the last-round budget that is in use. */
function budgetUsage({ tasks: { queue } }: State): number {
  return Math.min(queue.retry_bytes / AVOIDANCE_BYTES_MAX, queue.rounds / ROUNDS_MIN);
}

/**
 * Enforces the memory limit. If memory is low, or a round involves more workers than a task can track, the
 * task forgets all failed workers except the one that just failed it. Its last round is then postponed,
 * because we could no longer tell when every worker has tried.
 */
export function enforceMemoryLimit(state: State, failing: Failing, workerId: string): Failing {
  if (state.rules < RULE.exactRounds || fitsBudget(state, failing)) return failing;
  const kept = failing.workers.filter((one) => one.worker_id === workerId);
  return retainWorkers({ ...withoutRound(failing), ...(failing.forgot && { forgot: true }) }, kept);
}

function fitsBudget(state: State, failing: Failing): boolean {
  if (failing.overdue_at === undefined) return !isFull(state);
  const settled = failing.workers.filter((one) => settlesRound(state, failing, one));
  return budgetUsage(state) < 1 && settled.length < ROUND_WORKERS_MAX;
}

function retainWorkers(failing: Failing, kept: readonly WorkerFailure[]): Failing {
  const isDropped = ({ worker_id }: WorkerFailure) => !kept.some((one) => one.worker_id === worker_id);
  const forgot = failing.workers.some((one) => one.spent && isDropped(one));
  return { ...failing, workers: kept, ...(forgot && { forgot }) };
}

/**
 * Postpones the task's last round, if it has started. This is needed when a worker is lost: it may have been
 * the only healthy one, and its replacement would join too late to take part.
 */
export function withoutRound(failing: Failing): Failing {
  const { overdue_at, forgot: _f, failed_at: _a, transient_ms: _t, ...postponed } = failing;
  return overdue_at === undefined ? failing : postponed;
}

/**
 * Whether the task has kept failing for another full `waitMs` since its last round began. Only transient
 * failures count toward that time, because failures on broken machines would otherwise use it up during a
 * long round.
 */
export function hasWaitedTwice(
  { rules }: State,
  { failing_ms = 0, transient_ms = 0 }: Failing,
  waitMs: number,
): boolean {
  return rules < RULE.exactRounds ? failing_ms >= 2 * waitMs : transient_ms >= waitMs;
}

/**
 * Whether this failure was the final try of a worker that the last round was waiting for. The round must
 * remember such failures to know when it is over.
 */
function settlesRound({ workers }: State, { overdue_at }: Failing, one: WorkerFailure): boolean {
  const worker = workers.get(one.worker_id);
  if (overdue_at === undefined || worker === undefined || worker.state === "dead") return false;
  return !one.awaited && (worker.first_registered_at ?? 0) <= overdue_at;
}

export function withWorker(state: State, failing: Failing, own: WorkerFailure): Failing {
  const others = failing.workers.filter((one) => one.worker_id !== own.worker_id);
  const withOwn = (capacity: number) =>
    [...others.slice(0, capacity), own].sort((a, b) => (a.worker_id < b.worker_id ? -1 : 1));
  if (state.rules < RULE.exactRounds) {
    const capacity = isFull(state) ? 0 : FAILED_WORKERS_MAX - 1;
    const forgot = others.length > capacity && failing.overdue_at !== undefined;
    return { ...failing, workers: withOwn(capacity), ...(forgot && { forgot }) };
  }
  const isNeeded = (one: WorkerFailure): number => Number(settlesRound(state, failing, one));
  if (others.length >= FAILED_WORKERS_MAX) others.sort((a, b) => isNeeded(b) - isNeeded(a));
  const needed = Math.min(others.filter(isNeeded).length, ROUND_WORKERS_MAX - 1);
  return retainWorkers(failing, withOwn(Math.max(FAILED_WORKERS_MAX - 1, needed)));
}

/**
 * Whether every online worker has failed the task in its last round. Workers that joined during the round are
 * ignored, or machines that keep registering under new IDs would keep the task open forever.
 */
export function isRoundOver(state: State, task: TaskRecord, failing: Failing, waitMs: number): boolean {
  const { overdue_at, forgot } = failing;
  if (overdue_at === undefined) return false;
  const workers = failing.workers.filter((one) => !one.awaited);
  const isGivenUp =
    workers.length >= FAILED_WORKERS_MAX || (forgot && hasWaitedTwice(state, failing, waitMs));
  if (state.rules < RULE.exactRounds && isGivenUp) return true;
  const failed = new Set(workers.map((one) => one.worker_id));
  const online = [...state.capacity.serving(task.circuit, needsOf(task))];
  return online.every(
    ({ worker_id, first_registered_at = 0 }) => failed.has(worker_id) || first_registered_at > overdue_at,
  );
}

/**
 * Whether a round that is over should wait for newer workers. A worker that has had its final try gets the task
 * again only if the others left before their turn, and one of those may have been the only capable one. We allow
 * half a fault wait for this, so that the task still ends if machines keep coming and going.
 */
export function awaitsReplacements(
  { rules }: State,
  { overdue_at, workers, failing_ms = 0 }: Failing,
  workerId: string,
  waitMs: number,
): boolean {
  if (rules < RULE.roundsAwaitReplacements || overdue_at === undefined) return false;
  return failing_ms < 1.5 * waitMs && workers.some((one) => one.worker_id === workerId && !one.awaited);
}

/**
 * Excuses a failure that would use up the task's last attempt, if its list of failed workers is incomplete.
 * Normally, a worker that used up an earlier attempt doesn't get the last one, but we can't enforce that once
 * the worker has been dropped from the list. The task then fails through a last round instead.
 */
export function preserveLastAttempt({ rules }: State, task: TaskRecord, end: AttemptEnd): AttemptEnd {
  if (rules < RULE.exactRounds || !task.failing?.forgot || task.attempts_spent + 1 < task.max_attempts)
    return end;
  if (!spends(end) || end.final || end.uncounted) return end;
  return { ...end, uncounted: { cause: "machine", excused: true, delay_ms: 0 } };
}
