/**
 * Tells a broken circuit and bad inputs from a broken machine, so that operators are sent to the right one. This
 * affects only what the cluster reports, and not how it schedules tasks.
 */
import {
  consecutiveFailures,
  FAILING_THRESHOLD,
  type Instant,
  isFailing,
  type WorkerRecord,
} from "../records.ts";
import type { State } from "../state/state.ts";
import { COUNTED, SCALES } from "../state/work-history.ts";
import { isInvalidInput } from "./prover-messages.ts";

/** How long a circuit's failures count. */
const WINDOW_HOURS = 24;

/** The hour and the number of failed tasks when we last found no failing circuit. This saves reading the history. */
const lastClear = new WeakMap<State, string>();

function isFailingCircuit(hours: readonly (readonly number[])[]): boolean {
  const total = (from: number, to = from + 1): number =>
    hours.flatMap((counts) => counts.slice(from, to)).reduce((sum, count) => sum + count, 0);
  // A pipeline's steps also fail when an earlier one does, so count no more tasks than workers have received.
  const tried = total(COUNTED.waiting, COUNTED.proving);
  return total(COUNTED.completed) === 0 && Math.min(total(COUNTED.failed), tried) >= FAILING_THRESHOLD;
}

/**
 * Lists the registered circuits that have never had a proof, and whose tasks keep failing. After a circuit's
 * first proof, we can't tell such failures from one user's bad inputs.
 */
export function failingCircuits(state: State, now: Instant): readonly string[] {
  const { failed } = state.tasks.by_status;
  const hour = Math.floor(now / SCALES.hour.step_ms);
  const key = `${hour} ${failed} ${state.circuits.changes}`;
  if (failed < FAILING_THRESHOLD || lastClear.get(state) === key) return [];
  const unproved = state.circuits
    .all()
    .flatMap(({ name, retired }) => (retired || state.runMs(name) !== undefined ? [] : name));
  const steps = unproved.length === 0 ? [] : [...state.history.steps("hour", hour - WINDOW_HOURS, hour)];
  const byCircuit = Map.groupBy(
    steps.flatMap(({ circuits }) => circuits),
    ([circuit]) => circuit,
  );
  const failing = unproved.filter((name) =>
    isFailingCircuit((byCircuit.get(name) ?? []).map(([, counts]) => counts)),
  );
  if (failing.length === 0) lastClear.set(state, key);
  return failing;
}

/**
 * Whether a worker only appears to be broken, because of final errors that are due to their tasks' inputs or
 * circuit. We judge by its last failed task. If that has been deleted, nothing shows that the machine is at fault.
 */
export function isBlameless(state: State, worker: WorkerRecord, now: Instant): boolean {
  const { worker_id, failures = 0, final_errors, failed_task = "" } = worker;
  if (final_errors === undefined || failures >= FAILING_THRESHOLD) return false;
  const task = state.task(failed_task);
  if (task === undefined) return true;
  const { cause, error } = task.attempts.findLast((one) => one.worker_id === worker_id) ?? {};
  if (cause === "machine") return false;
  return isInvalidInput(error) || failingCircuits(state, now).includes(task.circuit);
}

/** Lists the workers that are failing through their own fault and may still receive tasks, worst first. */
export function brokenWorkers(state: State, now: Instant): readonly WorkerRecord[] {
  if (state.capacity.failing === 0) return [];
  return Array.from(state.workers.all())
    .filter((worker) => isFailing(worker) && worker.state !== "dead" && !worker.draining)
    .filter((worker) => !isBlameless(state, worker, now))
    .sort((a, b) => consecutiveFailures(b) - consecutiveFailures(a) || (a.worker_id < b.worker_id ? -1 : 1));
}
