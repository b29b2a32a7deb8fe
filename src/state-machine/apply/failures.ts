/**
 * What a failure means. A broken driver exits like a bad input, so these rules ask what else has failed: a failure among failures spends
 * no attempt. A task whose failures spend none ends when it has been failing for long, and all its workers have failed it once more.
 */
import type { ExportedRecords } from "../export-format.ts";
import {
  type AttemptRecord,
  type ByCircuit,
  type Failing,
  type Instant,
  isDoubted,
  type Streaks,
  type TaskRecord,
  type WorkerFailure,
} from "../records.ts";
import { RULE } from "../rules.ts";
import { failingAt } from "../scheduling/avoidance.ts";
import { needsOf } from "../scheduling/needs.ts";
import type { State } from "../state/state.ts";
import { BACKOFF_MAX_MS, backoff, spends, taskEnd } from "../state/task-lifecycle.ts";
import type { LeaseView } from "../views.ts";
import { clearFailures, countFailure } from "./worker-pauses.ts";

const HOUR_MS = 3_600_000;
export const FAULT_WAIT_MS_DEFAULT = 24 * HOUR_MS;
/** A failure is excused if so many other tasks have failed since the last proof. */
const IN_A_ROW = 2;
/** A task that has spent so many attempts says nothing about a machine. Such tasks gather at the end of a queue. */
const GUILTY_ATTEMPTS = 2;
const STREAK_CIRCUITS_MAX = 100;
/** After a doubted task, a worker prefers others for this multiple of the try, so doubted ones take a tenth of its time. */
const YIELD_FACTOR = 9;
/** A gap between two failures counts for at most the wait divided by this, so that time without workers counts little. */
const GAPS_PER_WAIT = 10;
export const FAILED_WORKERS_MAX = 128;
/** Bounds the keys of all waiting tasks. A whole backlog can fail on a whole fleet, and the report of a failure cannot be refused. */
export const AVOIDANCE_BYTES_MAX = 16_000_000;

export interface Fault {
  readonly lacks_memory?: boolean;
  /** Absent if the failure is never excused, and excuses no other. */
  readonly fault_wait_ms?: number | undefined;
}

function othersIn(streaks: Streaks = [], { circuit, sequence }: TaskRecord): readonly number[] {
  return streaks.find(([name]) => name === circuit)?.[1].filter((one) => one !== sequence) ?? [];
}

function withoutCircuit<Value>(rows: ByCircuit<Value> = [], circuit: string): ByCircuit<Value> {
  return rows.filter(([name]) => name !== circuit);
}

function withCircuit<Value>(
  rows: ByCircuit<Value> | undefined,
  circuit: string,
  value: Value,
): ByCircuit<Value> {
  return [...withoutCircuit(rows, circuit), [circuit, value] as const].slice(-STREAK_CIRCUITS_MAX);
}

function withTask(streaks: Streaks | undefined, task: TaskRecord): Streaks {
  return withCircuit(streaks, task.circuit, [...othersIn(streaks, task).slice(-IN_A_ROW), task.sequence]);
}

/** A restore is no evidence of a repair. Without the streak, a machine that is still broken would fail two more tasks. */
export function restoreStreak(state: State, { circuit, tasks }: ExportedRecords["streak"]): undefined {
  state.streaks = withCircuit(state.streaks, circuit, tasks);
}

/** The worker's streak finds a broken machine among good ones, and the circuit's finds broken machines with ever new ids. */
export function isExcused(state: State, { task, attempt }: LeaseView, { fault_wait_ms = 0 }: Fault): boolean {
  if (task.max_attempts === 1 || fault_wait_ms === 0) return false;
  const lists = [state.workers.get(attempt.worker_id)?.streaks, state.streaks];
  return lists.some((streaks) => othersIn(streaks, task).length >= IN_A_ROW);
}

/** The number of doubted tasks that were proved since the circuit's last failure. */
export function provedInARow({ recoveries }: State, circuit: string): number {
  return recoveries.find(([name]) => name === circuit)?.[1] ?? 0;
}

/** Only an accepted proof ends a streak. */
export function recordProof(state: State, worker_id: string, task: TaskRecord): void {
  const { circuit } = task;
  if (isDoubted(task) && state.rules >= RULE.marksEndWithEvidence)
    state.recoveries = withCircuit(state.recoveries, circuit, provedInARow(state, circuit) + 1);
  clearFailures(state, worker_id);
  if (state.streaks.length > 0) state.streaks = withoutCircuit(state.streaks, circuit);
  const worker = state.workers.get(worker_id);
  if (worker?.streaks?.some(([name]) => name === circuit))
    state.workers.putSilently({ ...worker, streaks: withoutCircuit(worker.streaks, circuit) });
}

/** What a failed or lost attempt means for its worker. @param task as it was before the attempt ended */
export function recordFailure(state: State, task: TaskRecord, attempt: AttemptRecord, fault: Fault): void {
  const is_evidence = fault.fault_wait_ms !== undefined && task.attempts_spent < GUILTY_ATTEMPTS;
  if (is_evidence) state.streaks = withTask(state.streaks, task);
  const before = state.workers.get(attempt.worker_id);
  // A paused worker is known to fail, so one machine that was not repaired does not keep the fleet small.
  if (before?.paused_until === undefined) state.recoveries = withoutCircuit(state.recoveries, task.circuit);
  if (before === undefined) return;
  // While a task was only prefetched, the worker spent its time on other proofs.
  const tried_ms = attempt.phase === "waiting" ? 0 : state.now - (attempt.proving_at ?? attempt.granted_at);
  const yields_until = Math.max(before.yields_until ?? 0, state.now + YIELD_FACTOR * tried_ms);
  const worker = {
    ...before,
    ...(is_evidence && { streaks: withTask(before.streaks, task) }),
    ...(isDoubted(task) && { yields_until }),
  };
  if (spends(attempt)) countFailure(state, worker, task);
  else state.workers.putSilently(worker);
}

/** Decides who may take the task next, or ends it. @param pending is so because its last `attempt` has failed or was lost */
export function afterFailure(
  state: State,
  pending: TaskRecord,
  attempt: AttemptRecord,
  fault: Fault,
): TaskRecord {
  const { now } = state;
  const { avoids: _, ...task } = pending;
  const { hurries: _h, ...before }: Failing = task.failing ?? { failures: 0, workers: [] };
  const failures = before.failures + 1;
  const counted: Failing = {
    ...before,
    failures,
    ...(isDoubted(task) && { queued_at: now }),
    ...(task.deadline !== undefined && { hurries_at: Math.floor((now + task.deadline) / 2) }),
  };
  if (!spends(attempt)) return { ...task, failing: failingAt(withoutRound(counted), now) };

  const { worker_id, cause } = attempt;
  const earlier = before.workers.find((one) => one.worker_id === worker_id);
  const has_spent = cause === undefined || earlier?.spent;
  const is_unable =
    state.rules >= RULE.marksEndWithEvidence && (cause !== "transient" || earlier !== undefined);
  const repeat_at = now + Math.min(BACKOFF_MAX_MS, backoff(task.task_id, failures));
  const { fault_wait_ms = FAULT_WAIT_MS_DEFAULT } = fault;
  const timed = cause ? withFailingTime(state, counted, fault_wait_ms) : counted;
  // The only good machine may have been busy during the whole wait. One lost connection there must not complete the round.
  if (cause === "transient" && timed.overdue_at !== undefined && !hasWaitedTwice(timed, fault_wait_ms)) {
    const own = timed.workers.find((one) => one.worker_id === worker_id) ?? { worker_id, awaited: true };
    const backing_off = withWorker(state, timed, { ...own, repeat_at });
    return { ...task, not_before: now, failing: failingAt(backing_off, now) };
  }
  const failing = withWorker(state, timed, {
    worker_id,
    repeat_at,
    ...(has_spent && { spent: true }),
    ...(is_unable && { unable: true }),
    ...(fault.lacks_memory && cause !== undefined && { lacks_memory: true }),
  });
  if (!cause || !isRoundOver(state, task, failing, fault_wait_ms))
    return { ...task, not_before: now, failing: failingAt(failing, now) };
  const error = `no-capable-worker: the task has failed ${failures} times, and on all its workers; the last fault, on ${worker_id}: ${attempt.error}`;
  const { not_before: _n, failing: _f, ...rest } = task;
  return { ...rest, status: "failed", ...taskEnd(state), worker_id, error };
}

/** The most that one failure adds to a task's failing time. A backoff counts in full, or a short wait would take ten of them. */
export function longestGap(wait_ms: number): number {
  return Math.max(BACKOFF_MAX_MS, Math.floor(wait_ms / GAPS_PER_WAIT));
}

/** Adds the gap since the last free failure. When the sum reaches the wait, the last round begins, in which all workers try again. */
function withFailingTime(state: State, failing: Failing, wait_ms: number): Failing {
  const { now } = state;
  if (failing.failed_at === undefined) {
    // A task has failing time here only if a loss has postponed its round. Half of the wait then remains.
    const kept = failing.failing_ms && { failing_ms: Math.min(failing.failing_ms, Math.floor(wait_ms / 2)) };
    return { ...failing, failed_at: now, ...kept };
  }
  const gap_max_ms = longestGap(wait_ms);
  const failing_ms = (failing.failing_ms ?? 0) + Math.min(now - failing.failed_at, gap_max_ms);
  const begins = failing_ms >= wait_ms && failing.overdue_at === undefined;
  const overdue_at = roundStart(state, wait_ms);
  return { ...failing, failed_at: now, failing_ms, ...(begins && { overdue_at, workers: [] }) };
}

/** The time is part of the task's key. When keys take too much memory, it is rounded up so that tasks share it, and await more workers. */
function roundStart({ now, tasks }: State, wait_ms: number): Instant {
  const step_ms = tasks.queue.retry_bytes < AVOIDANCE_BYTES_MAX ? 1 : Math.max(HOUR_MS, wait_ms);
  return Math.ceil(now / step_ms) * step_ms;
}

/** The lost worker may have been the only good one, and its replacement joins too late for this round. So the task waits for another one. */
function withoutRound(failing: Failing): Failing {
  const { overdue_at, forgot: _f, failed_at: _a, ...postponed } = failing;
  return overdue_at === undefined ? failing : postponed;
}

function hasWaitedTwice({ failing_ms = 0 }: Failing, wait_ms: number): boolean {
  return failing_ms >= 2 * wait_ms;
}

function withWorker(state: State, failing: Failing, own: WorkerFailure): Failing {
  const others = failing.workers.filter((one) => one.worker_id !== own.worker_id);
  const room = state.tasks.queue.retry_bytes < AVOIDANCE_BYTES_MAX ? FAILED_WORKERS_MAX - 1 : 0;
  const workers = [...others.slice(0, room), own].sort((a, b) => (a.worker_id < b.worker_id ? -1 : 1));
  return {
    ...failing,
    workers,
    ...(others.length > room && failing.overdue_at !== undefined && { forgot: true }),
  };
}

/** Workers that joined during the round do not count, because machines with ever new ids would keep the task open for ever. */
function isRoundOver(state: State, task: TaskRecord, failing: Failing, wait_ms: number): boolean {
  const { overdue_at, forgot } = failing;
  if (overdue_at === undefined) return false;
  const workers = failing.workers.filter((one) => !one.awaited);
  if (workers.length >= FAILED_WORKERS_MAX || (forgot && hasWaitedTwice(failing, wait_ms))) return true;
  const failed = new Set(workers.map((one) => one.worker_id));
  const online = [...state.capacity.serving(task.circuit, needsOf(task))];
  return online.every(
    ({ worker_id, first_registered_at = 0 }) => failed.has(worker_id) || first_registered_at > overdue_at,
  );
}
