/**
 * Pauses a worker that keeps failing, so that it doesn't waste its time and log entries on doubted tasks
 * (those that have failed at least twice). Consecutive failures lengthen a cooldown during which the worker
 * receives no doubted tasks, though it still receives all others. An accepted proof or a restart ends the
 * pause.
 */
import { recoveryByRules9, trialSlotsByRules8 } from "../legacy/worker-pauses.ts";
import { blamedBy, type Instant, isDoubted, type TaskRecord, type WorkerRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { State } from "../state/state.ts";

/**
 * How much each failure adds to the pause. Pauses are rounded down to whole seconds, so the first nine
 * failures don't cause one.
 */
const PAUSE_STEP_MS = 100;
const SECOND_MS = 1_000;
export const PAUSE_MAX_MS = 60_000;

function pauseDurationMs(failures: number): number {
  return Math.min(PAUSE_MAX_MS, SECOND_MS * Math.floor((failures * PAUSE_STEP_MS) / SECOND_MS));
}

/**
 * Counts a failure against the worker, and pauses it if necessary.
 *
 * @param task The record from before the attempt ended.
 */
export function countFailure(state: State, worker: WorkerRecord, task: TaskRecord): void {
  // A task that crashes the prover can fail many times during one long proof in another slot.
  const isRepeat = state.rules >= RULE.sparesProvingWorkers && worker.failed_task === task.task_id;
  if (isRepeat && state.leasesOf(worker.worker_id).some(({ attempt }) => attempt.phase === "proving")) {
    state.workers.putSilently(worker);
    return;
  }
  const failures = (worker.failures ?? 0) + 1;
  const pauseMs = pauseDurationMs(failures);
  // Only a doubted task extends an existing pause. Otherwise, a steady stream of new failing tasks would
  // starve the doubted ones.
  const pauses = pauseMs > 0 && (isDoubted(task) || worker.paused_until === undefined);
  const { last_final: _, ...rest } = worker;
  const next = {
    ...rest,
    failures,
    failed_task: task.task_id,
    ...(pauses && { paused_until: state.now + pauseMs }),
  };
  // Emit an event only when the pause gets longer.
  if (pauseMs > pauseDurationMs(failures - 1)) state.workers.put(next);
  else state.workers.putSilently(next);
}

/**
 * Counts a non-retryable error against the worker. Such errors blame the input, so they don't affect
 * scheduling. We still track them, because a broken machine may report every input as bad.
 */
export function countFinalError(
  state: State,
  workerId: string,
  { task_id, circuit }: TaskRecord,
  error?: string,
): void {
  const worker = state.workers.get(workerId);
  if (worker === undefined) return;
  const finalErrors = (worker.final_errors ?? 0) + 1;
  const blames = blamedBy(error);
  state.workers.putSilently({
    ...worker,
    final_errors: finalErrors,
    failed_task: task_id,
    ...(state.rules >= RULE.remembersFinalErrors && { last_final: { circuit, ...(blames && { blames }) } }),
  });
}

/**
 * Starts a paused worker's next cooldown as soon as it is granted a doubted task, so that it receives only
 * one per cooldown.
 */
export function recordGrant(state: State, workerId: string, tasks: readonly TaskRecord[]): void {
  const worker = state.workers.get(workerId);
  if (worker?.paused_until === undefined || state.rules < RULE.avoidsWorkers) return;
  if (state.rules >= RULE.blamesByEvidence && !tasks.some(isDoubted)) return;
  state.workers.putSilently({ ...worker, paused_until: state.now + pauseDurationMs(worker.failures ?? 0) });
}

export function clearFailures(state: State, workerId: string): void {
  const worker = state.workers.get(workerId);
  if (worker === undefined || (worker.failures ?? worker.final_errors) === undefined) return;
  const {
    failures: _,
    final_errors: _f,
    paused_until: _p,
    failed_task: _t,
    last_final: _l,
    ...working
  } = worker;
  state.workers.put({ ...working, ...recoveryByRules9(state, worker) });
}

/** Returns how many tasks the worker may receive at `now`. A paused worker doesn't prefetch. */
export function assignableSlots(state: State, worker: WorkerRecord, now: Instant): number {
  const free = state.capacity.free(worker);
  if (worker.paused_until === undefined) return free;
  if (state.rules >= RULE.blamesByEvidence) return state.capacity.idleSlots(worker);
  if (now < worker.paused_until) return 0;
  return Math.min(free, state.rules >= RULE.avoidsWorkers ? 1 : trialSlotsByRules8(state, worker));
}
