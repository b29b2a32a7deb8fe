/**
 * Pauses a worker that keeps failing. It could otherwise fail thousands of tasks a minute. Each failure in a row lengthens the pause,
 * and the worker then gets one task for each pause. An accepted proof or a restart ends this. The pause has a limit, because the tasks
 * may be the cause, and a group with one worker must still get to the others.
 */
import { trialSlotsByRules8 } from "../legacy/worker-pauses.ts";
import type { Instant, WorkerRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { State } from "../state/state.ts";

/** Pauses are whole seconds, so the first few failures cause none. */
const PAUSE_STEP_MS = 100;
const SECOND_MS = 1_000;
export const PAUSE_MAX_MS = 60_000;

function pauseMs(failures: number, most_ms: number): number {
  return Math.min(most_ms, SECOND_MS * Math.floor((failures * PAUSE_STEP_MS) / SECOND_MS));
}

/**
 * Counts a failure of the worker, and pauses it.
 *
 * @param suspect whether the machine may be broken. If the task is the likelier cause, the pause only limits the rate
 */
export function recordFailure(state: State, worker_id: string, suspect: boolean): void {
  const worker = state.workers.get(worker_id);
  if (worker === undefined) return;
  const { failures: before = 0 } = worker;
  const most_ms = suspect ? PAUSE_MAX_MS : SECOND_MS;
  const failures = suspect || pauseMs(before, most_ms) < most_ms ? before + 1 : before;
  const pause_ms = pauseMs(failures, most_ms);
  const next = { ...worker, failures, ...(pause_ms > 0 && { paused_until: state.now + pause_ms }) };
  // Only a longer pause than the last one is an event.
  if (pause_ms > pauseMs(before, most_ms)) state.workers.put(next);
  else state.workers.putSilently(next);
}

/** A worker that was paused gets one task for each pause, so a grant starts the next pause at once. */
export function recordGrant(state: State, worker_id: string): void {
  const worker = state.workers.get(worker_id);
  if (worker?.paused_until === undefined || state.rules < RULE.avoidsWorkers) return;
  const paused_until = state.now + pauseMs(worker.failures ?? 0, PAUSE_MAX_MS);
  state.workers.putSilently({ ...worker, paused_until });
}

export function clearFailures(state: State, worker_id: string): void {
  const worker = state.workers.get(worker_id);
  if (worker?.failures === undefined) return;
  const { failures: _, paused_until: _p, ...trusted } = worker;
  state.workers.put({ ...trusted, ...recovery(state, worker) });
}

/** Marks the worker as recovered. The time always differs from the last one, because tasks compare it for equality. */
export function recovery(
  { now, rules }: State,
  before: WorkerRecord | undefined,
): Pick<WorkerRecord, "recovered_at"> {
  return rules >= RULE.avoidsWorkers ? { recovered_at: Math.max(now, (before?.recovered_at ?? 0) + 1) } : {};
}

/** Number of tasks that the worker may receive at `now`. */
export function assignableSlots(state: State, worker: WorkerRecord, now: Instant): number {
  const free = state.capacity.free(worker);
  if (worker.paused_until === undefined) return free;
  if (now < worker.paused_until) return 0;
  return Math.min(free, state.rules >= RULE.avoidsWorkers ? 1 : trialSlotsByRules8(state, worker));
}
