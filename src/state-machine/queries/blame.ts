/**
 * Tells a broken circuit and bad inputs from a broken machine, so that operators are sent to the right one. This
 * affects only what the cluster reports, and not how it schedules tasks.
 */
import { isFullRecord } from "../record-store.ts";
import {
  blamedBy,
  consecutiveFailures,
  FAILING_THRESHOLD,
  type Instant,
  isFailing,
  type OtherCause,
  type WorkerRecord,
} from "../records.ts";
import { MISMATCH_DEFERRED } from "../rejections.ts";
import type { State } from "../state/state.ts";
import { COUNTED, SCALES } from "../state/work-history.ts";
import { candidates } from "./task-search.ts";

/** How long a circuit's failures count. */
const WINDOW_HOURS = 24;
/** How many of a circuit's newest finished tasks we read to find a mismatch. */
const TASKS_READ_MAX = 20;

/** The last result, and the counters for which it holds. This saves reading the history and the tasks. */
const known = new WeakMap<State, { readonly key: string; readonly failing: readonly string[] }>();

type Totals = (circuit: string, from: number, to?: number) => number;

/** Returns a function that adds up a range of a circuit's counts over the last `hours`. */
function totalsOver(state: State, hour: number, hours: number): Totals {
  const steps = [...state.history.steps("hour", hour - hours, hour)];
  const byCircuit = Map.groupBy(
    steps.flatMap(({ circuits }) => circuits),
    ([circuit]) => circuit,
  );
  return (circuit, from, to = from + 1) =>
    (byCircuit.get(circuit) ?? [])
      .flatMap(([, counts]) => counts.slice(from, to))
      .reduce((sum, count) => sum + count, 0);
}

/** Whether the history counts a proof in a later minute than `time`. It still counts tasks that were deleted. */
function hasProofSince(state: State, circuit: string, time: Instant, hour: number): boolean {
  const minute = Math.floor(time / SCALES.minute.step_ms);
  const nextHour = Math.floor(time / SCALES.hour.step_ms) + 1;
  const steps = [
    ...state.history.steps("minute", minute + 1, nextHour * 60 - 1),
    ...state.history.steps("hour", Math.max(nextHour, hour - SCALES.hour.kept + 1), hour),
  ];
  return steps.some(({ circuits }) =>
    circuits.some(([name, counts]) => name === circuit && (counts[COUNTED.completed] ?? 0) > 0),
  );
}

/** Returns whichever is newer among a circuit's latest tasks: a proof, or a mismatch of its files. */
function latestEvidence(state: State, circuit: string, hour: number): "proof" | "mismatch" | undefined {
  let read = 0;
  for (const { task } of candidates(state, { circuit, statuses: ["completed", "failed"] })) {
    if (task?.circuit === circuit && isFullRecord(task)) {
      if (task.status === "completed") return "proof";
      if (task.status === "failed" && blamedBy(task.error) === "circuit")
        return hasProofSince(state, circuit, task.completed_at ?? state.now, hour) ? "proof" : "mismatch";
    }
    if (++read === TASKS_READ_MAX) break;
  }
  return undefined;
}

function isFailingCircuit(state: State, circuit: string, hour: number, today: Totals): boolean {
  const failed = today(circuit, COUNTED.failed);
  if (failed === 0) return false;
  const evidence = latestEvidence(state, circuit, hour);
  if (evidence !== undefined) return evidence === "mismatch";
  if (today(circuit, COUNTED.completed) > 0) return false;
  // The task with the mismatch may have been deleted.
  for (const { last_final } of state.workers.all())
    if (last_final?.circuit === circuit && last_final.blames === "circuit") return true;
  // A pipeline's steps also fail when an earlier one does, so count no more tasks than workers have received.
  const tried = today(circuit, COUNTED.waiting, COUNTED.proving);
  if (Math.min(failed, tried) < FAILING_THRESHOLD || state.runMs(circuit) !== undefined) return false;
  // `runMs` ignores the proofs that loaded a key, which may be all the proofs of a rarely used circuit.
  return totalsOver(state, hour, SCALES.hour.kept - 1)(circuit, COUNTED.completed) === 0;
}

/**
 * Lists the registered circuits whose files don't match, or whose tasks keep failing without any known proof.
 * After a circuit's first proof, we can't tell other failures from one user's bad inputs.
 */
export function failingCircuits(state: State, now: Instant): readonly string[] {
  const { failed, completed } = state.tasks.by_status;
  if (failed === 0) return [];
  const hour = Math.floor(now / SCALES.hour.step_ms);
  // A proof can only shorten the list, so it doesn't outdate an empty one.
  const keyOf = ({ length }: readonly string[]): string =>
    `${hour} ${state.tasks.failed_changes} ${state.circuits.changes} ${length > 0 && completed}`;
  const last = known.get(state);
  if (last !== undefined && last.key === keyOf(last.failing)) return last.failing;
  const names = state.circuits.all().flatMap(({ name, retired }) => (retired ? [] : name));
  if (names.length === 0) return [];
  const today = totalsOver(state, hour, WINDOW_HOURS);
  const failing = names.filter((name) => isFailingCircuit(state, name, hour, today));
  known.set(state, { key: keyOf(failing), failing });
  return failing;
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
  return blames ?? (failingCircuits(state, now).includes(circuit) ? "circuit" : undefined);
}

/** Lists the workers that are failing through their own fault and may still receive tasks, worst first. */
export function brokenWorkers(state: State, now: Instant): readonly WorkerRecord[] {
  if (state.capacity.failing === 0) return [];
  return Array.from(state.workers.all())
    .filter((worker) => isFailing(worker) && worker.state !== "dead" && !worker.draining)
    .filter((worker) => otherCause(state, worker, now) === undefined)
    .sort((a, b) => consecutiveFailures(b) - consecutiveFailures(a) || (a.worker_id < b.worker_id ? -1 : 1));
}
