/**
 * Keeps a worker that fails doubted tasks from spending its time and the log on them. Each failure in a row lengthens a pause in which
 * it gets no doubted task, and an accepted proof or a restart ends the pause. It gets all other tasks as usual.
 */
import { recoveryByRules9, trialSlotsByRules8 } from "../legacy/worker-pauses.ts";
import { type Instant, isDoubted, type TaskRecord, type WorkerRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { State } from "../state/state.ts";

/** Pauses are whole seconds, so the first few failures cause none. */
const PAUSE_STEP_MS = 100;
const SECOND_MS = 1_000;
export const PAUSE_MAX_MS = 60_000;

function pauseMs(failures: number): number {
  return Math.min(PAUSE_MAX_MS, SECOND_MS * Math.floor((failures * PAUSE_STEP_MS) / SECOND_MS));
}

/** Counts a failure of the worker, and pauses it. @param task as it was before the attempt ended */
export function countFailure(state: State, worker: WorkerRecord, task: TaskRecord): void {
  const failures = (worker.failures ?? 0) + 1;
  const pause_ms = pauseMs(failures);
  // New tasks that keep arriving and failing must not withhold the doubted ones for ever.
  const pauses = pause_ms > 0 && (isDoubted(task) || worker.paused_until === undefined);
  const next = {
    ...worker,
    failures,
    failed_task: task.task_id,
    ...(pauses && { paused_until: state.now + pause_ms }),
  };
  // Only a longer pause than the last one is an event.
  if (pause_ms > pauseMs(failures - 1)) state.workers.put(next);
  else state.workers.putSilently(next);
}

/** Such an error blames the input, so it changes nothing in the queue. But a broken machine can say that of every input. */
export function countFinalError(state: State, worker_id: string, { task_id }: TaskRecord): void {
  const worker = state.workers.get(worker_id);
  if (worker === undefined) return;
  const final_errors = (worker.final_errors ?? 0) + 1;
  state.workers.putSilently({ ...worker, final_errors, failed_task: task_id });
}

/** A worker that was paused gets one doubted task for each pause, so its grant starts the next pause at once. */
export function recordGrant(state: State, worker_id: string, tasks: readonly TaskRecord[]): void {
  const worker = state.workers.get(worker_id);
  if (worker?.paused_until === undefined || state.rules < RULE.avoidsWorkers) return;
  if (state.rules >= RULE.blamesByEvidence && !tasks.some(isDoubted)) return;
  state.workers.putSilently({ ...worker, paused_until: state.now + pauseMs(worker.failures ?? 0) });
}

export function clearFailures(state: State, worker_id: string): void {
  const worker = state.workers.get(worker_id);
  if (worker === undefined || (worker.failures ?? worker.final_errors) === undefined) return;
  const { failures: _, final_errors: _f, paused_until: _p, failed_task: _t, ...working } = worker;
  state.workers.put({ ...working, ...recoveryByRules9(state, worker) });
}

/** Number of tasks that the worker may receive at `now`. One that fails task after task prefetches nothing. */
export function assignableSlots(state: State, worker: WorkerRecord, now: Instant): number {
  const free = state.capacity.free(worker);
  if (worker.paused_until === undefined) return free;
  if (state.rules >= RULE.blamesByEvidence) return state.capacity.idleSlots(worker);
  if (now < worker.paused_until) return 0;
  return Math.min(free, state.rules >= RULE.avoidsWorkers ? 1 : trialSlotsByRules8(state, worker));
}
