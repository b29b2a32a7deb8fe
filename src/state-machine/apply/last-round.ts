/**
 * Failures that spend no attempt could repeat forever. So a task counts its failing time, and then has a last round, in which each online
 * worker tries it once more. This file also bounds the memory for the workers that have failed a task.
 */
import type { Failing, FailureCause, Instant, TaskRecord, WorkerFailure } from "../records.ts";
import { RULE } from "../rules.ts";
import { needsOf } from "../scheduling/needs.ts";
import type { State } from "../state/state.ts";
import { type AttemptEnd, BACKOFF_MAX_MS, spends } from "../state/task-lifecycle.ts";

const HOUR_MS = 3_600_000;
/** A gap between two failures counts for at most the wait divided by this, so that time without workers counts little. */
const GAPS_PER_WAIT = 10;
const FAILED_WORKERS_MAX = 128;
/** A last round remembers more of the workers that it has awaited, because 50 machines can run a pool for each of 8 GPUs. */
const ROUND_WORKERS_MAX = 512;
/** Bounds the keys of all waiting tasks. A whole backlog can fail on a whole fleet, and the report of a failure cannot be refused. */
export const AVOIDANCE_BYTES_MAX = 16_000_000;
/** This many last rounds go on beyond that bound, so that tasks still end. */
const ROUNDS_MIN = 64;

/** The most that one failure adds to a task's failing time. A backoff counts in full, or a short wait would take ten of them. */
export function longestGap(wait_ms: number): number {
  return Math.max(BACKOFF_MAX_MS, Math.floor(wait_ms / GAPS_PER_WAIT));
}

/** Adds the gap since the last free failure. When the sum reaches the wait, the last round begins, in which all workers try again. */
export function withFailingTime(
  state: State,
  failing: Failing,
  wait_ms: number,
  cause: FailureCause,
): Failing {
  const { now } = state;
  if (failing.failed_at === undefined) {
    // A task has failing time here only if a loss has postponed its round. Half of the wait then remains.
    const kept = failing.failing_ms && { failing_ms: Math.min(failing.failing_ms, Math.floor(wait_ms / 2)) };
    return { ...failing, failed_at: now, ...kept };
  }
  const gap_max_ms = longestGap(wait_ms);
  const gap_ms = Math.min(now - failing.failed_at, gap_max_ms);
  const timed = { ...failing, failed_at: now, failing_ms: (failing.failing_ms ?? 0) + gap_ms };
  if (failing.overdue_at === undefined) {
    const overdue_at = timed.failing_ms >= wait_ms ? roundStart(state, wait_ms) : undefined;
    return overdue_at === undefined ? timed : { ...timed, overdue_at, workers: [] };
  }
  if (state.rules < RULE.exactRounds || cause !== "transient") return timed;
  return { ...timed, transient_ms: (failing.transient_ms ?? 0) + gap_ms };
}

/** Returns undefined if the round must wait for memory. Rounds begin only in half of the room, or they would displace each other forever. */
function roundStart(state: State, wait_ms: number): Instant | undefined {
  if (state.rules < RULE.exactRounds) return roundStartByRules12(state.now, isFull(state), wait_ms);
  return usedRoom(state) < 1 / 2 ? state.now : undefined;
}

/** The time is part of the task's key. When keys take too much memory, it is rounded up so that tasks share it, and await more workers. */
function roundStartByRules12(now: Instant, is_full: boolean, wait_ms: number): Instant {
  const step_ms = is_full ? Math.max(HOUR_MS, wait_ms) : 1;
  return Math.ceil(now / step_ms) * step_ms;
}

function isFull({ tasks }: State): boolean {
  return tasks.queue.retry_bytes >= AVOIDANCE_BYTES_MAX;
}

/** The share of the room for last rounds that is in use. */
function usedRoom({ tasks: { queue } }: State): number {
  return Math.min(queue.retry_bytes / AVOIDANCE_BYTES_MAX, queue.rounds / ROUNDS_MIN);
}

/**
 * While memory is short, a task remembers only the worker that has just failed it. A last round that forgot a worker could not tell when
 * all have tried, so it either keeps them all or is postponed. The same holds if it awaits more workers than a task can remember.
 */
export function withinBound(state: State, failing: Failing, worker_id: string): Failing {
  if (state.rules < RULE.exactRounds || hasRoom(state, failing)) return failing;
  const kept = failing.workers.filter((one) => one.worker_id === worker_id);
  return keeping({ ...withoutRound(failing), ...(failing.forgot && { forgot: true }) }, kept);
}

function hasRoom(state: State, failing: Failing): boolean {
  if (failing.overdue_at === undefined) return !isFull(state);
  const settled = failing.workers.filter((one) => settlesRound(state, failing, one));
  return usedRoom(state) < 1 && settled.length < ROUND_WORKERS_MAX;
}

function keeping(failing: Failing, kept: readonly WorkerFailure[]): Failing {
  const isDropped = ({ worker_id }: WorkerFailure) => !kept.some((one) => one.worker_id === worker_id);
  const forgot = failing.workers.some((one) => one.spent && isDropped(one));
  return { ...failing, workers: kept, ...(forgot && { forgot }) };
}

/** The lost worker may have been the only good one, and its replacement joins too late for this round. So the task waits for another one. */
export function withoutRound(failing: Failing): Failing {
  const { overdue_at, forgot: _f, failed_at: _a, transient_ms: _t, ...postponed } = failing;
  return overdue_at === undefined ? failing : postponed;
}

/** Only transient failures count toward the second wait, because unfit machines would otherwise use it up during a long round. */
export function hasWaitedTwice(
  { rules }: State,
  { failing_ms = 0, transient_ms = 0 }: Failing,
  wait_ms: number,
): boolean {
  return rules < RULE.exactRounds ? failing_ms >= 2 * wait_ms : transient_ms >= wait_ms;
}

/** Whether the last round needs to remember the failure: the round awaited this worker, and does so no longer. */
function settlesRound({ workers }: State, { overdue_at }: Failing, one: WorkerFailure): boolean {
  const worker = workers.get(one.worker_id);
  if (overdue_at === undefined || worker === undefined || worker.state === "dead") return false;
  return !one.awaited && (worker.first_registered_at ?? 0) <= overdue_at;
}

export function withWorker(state: State, failing: Failing, own: WorkerFailure): Failing {
  const others = failing.workers.filter((one) => one.worker_id !== own.worker_id);
  const withOwn = (room: number) =>
    [...others.slice(0, room), own].sort((a, b) => (a.worker_id < b.worker_id ? -1 : 1));
  if (state.rules < RULE.exactRounds) {
    const room = isFull(state) ? 0 : FAILED_WORKERS_MAX - 1;
    const forgot = others.length > room && failing.overdue_at !== undefined;
    return { ...failing, workers: withOwn(room), ...(forgot && { forgot }) };
  }
  const isNeeded = (one: WorkerFailure): number => Number(settlesRound(state, failing, one));
  if (others.length >= FAILED_WORKERS_MAX) others.sort((a, b) => isNeeded(b) - isNeeded(a));
  const needed = Math.min(others.filter(isNeeded).length, ROUND_WORKERS_MAX - 1);
  return keeping(failing, withOwn(Math.max(FAILED_WORKERS_MAX - 1, needed)));
}

/** Workers that joined during the round do not count, because machines with ever new ids would keep the task open for ever. */
export function isRoundOver(state: State, task: TaskRecord, failing: Failing, wait_ms: number): boolean {
  const { overdue_at, forgot } = failing;
  if (overdue_at === undefined) return false;
  const workers = failing.workers.filter((one) => !one.awaited);
  const is_given_up =
    workers.length >= FAILED_WORKERS_MAX || (forgot && hasWaitedTwice(state, failing, wait_ms));
  if (state.rules < RULE.exactRounds && is_given_up) return true;
  const failed = new Set(workers.map((one) => one.worker_id));
  const online = [...state.capacity.serving(task.circuit, needsOf(task))];
  return online.every(
    ({ worker_id, first_registered_at = 0 }) => failed.has(worker_id) || first_registered_at > overdue_at,
  );
}

/**
 * A task's last attempt is kept from the workers that have spent its others. A task that has had to forget one of them cannot do that,
 * so it keeps its last attempt, and ends through a last round.
 */
export function sparingLastAttempt({ rules }: State, task: TaskRecord, end: AttemptEnd): AttemptEnd {
  if (rules < RULE.exactRounds || !task.failing?.forgot || task.attempts_spent + 1 < task.max_attempts)
    return end;
  if (!spends(end) || end.final || end.uncounted) return end;
  return { ...end, uncounted: { cause: "machine", excused: true, delay_ms: 0 } };
}
