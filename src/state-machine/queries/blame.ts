/**
 * Tells a broken circuit and bad inputs from a broken machine, so that operators are sent to the right one. This
 * affects only what the cluster reports, and not how it schedules tasks.
 */
import {
  blamedBy,
  consecutiveFailures,
  FAILING_THRESHOLD,
  type FailedRun,
  type Instant,
  isFailing,
  type OtherCause,
  type WorkerRecord,
} from "../records.ts";
import { MISMATCH_DEFERRED } from "../rejections.ts";
import { RULE } from "../rules.ts";
import { RUN_TASKS_MAX, WINDOW_MS } from "../state/failed-runs.ts";
import type { State } from "../state/state.ts";

function runsOf(state: State): ReadonlyMap<string, FailedRun> {
  if (state.rules < RULE.storesFailedRuns) state.failedRuns.rebuildOnce(state);
  return state.failedRuns.byCircuit;
}

/**
 * Whether one worker has failed all of these tasks, while another may still prove the circuit. A broken machine
 * can fail any number of tasks during one long proof. If the errors blame the inputs, or the worker proves other
 * circuits, nobody would suspect the machine, so we make the exception only while such a proof is under way.
 */
function isOneMachine(state: State, circuit: string, tasks: FailedRun): boolean {
  const suspect = tasks[0]?.worker_id ?? "";
  if (tasks.some(({ worker_id }) => worker_id !== suspect)) return false;
  const worker = state.workers.get(suspect);
  const looksSound = tasks.every(({ blames }) => blames === "input") || (worker && !isFailing(worker));
  return Array.from(state.capacity.serving(circuit, "")).some(
    ({ worker_id }) =>
      worker_id !== suspect &&
      (!looksSound || state.leasesOf(worker_id).some(({ task }) => task.circuit === circuit)),
  );
}

/** Whether a registered circuit's files don't match, or too many of its tasks have failed since its last proof. */
function isFailingCircuit(state: State, circuit: string, now: Instant): boolean {
  const run = runsOf(state).get(circuit);
  const registered = run && state.circuits.get(circuit);
  if (run === undefined || registered === undefined || registered.retired) return false;
  const tasks = run.filter(({ at }) => now - at < WINDOW_MS);
  if (tasks.some(({ blames }) => blames === "circuit")) return true;
  if (tasks.length < FAILING_THRESHOLD || isOneMachine(state, circuit, tasks)) return false;
  // `runMs` ignores the proofs that loaded a key, which may be all the proofs of a rarely used circuit.
  const wasProved = () => state.runMs(circuit) !== undefined || state.history.hasProof(circuit, now);
  return tasks.length >= RUN_TASKS_MAX || !wasProved();
}

export function failingCircuits(state: State, now: Instant): readonly string[] {
  return [...runsOf(state).keys()].filter((name) => isFailingCircuit(state, name, now)).sort();
}

/**
 * Returns what is at fault if a worker only appears to be broken. We judge by its last failure, and blame the
 * machine unless something shows otherwise.
 */
export function otherCause(state: State, worker: WorkerRecord, now: Instant): OtherCause | undefined {
  const { worker_id, failures = 0, final_errors, failed_task = "", last_final } = worker;
  const task = state.task(failed_task);
  const { cause, error } = task?.attempts.findLast((one) => one.worker_id === worker_id) ?? {};
  const { circuit, blames } = last_final ?? { circuit: task?.circuit ?? "", blames: blamedBy(error) };
  if (blames === "circuit" || error?.startsWith(`${MISMATCH_DEFERRED}:`)) return "circuit";
  if (final_errors === undefined || failures >= FAILING_THRESHOLD || cause === "machine") return undefined;
  return blames ?? (isFailingCircuit(state, circuit, now) ? "circuit" : undefined);
}

/** Lists the workers that are failing through their own fault and may still receive tasks, worst first. */
export function brokenWorkers(state: State, now: Instant): readonly WorkerRecord[] {
  if (state.capacity.failing === 0) return [];
  return Array.from(state.workers.all())
    .filter((worker) => isFailing(worker) && worker.state !== "dead" && !worker.draining)
    .filter((worker) => otherCause(state, worker, now) === undefined)
    .sort((a, b) => consecutiveFailures(b) - consecutiveFailures(a) || (a.worker_id < b.worker_id ? -1 : 1));
}
