/**
 * Estimates each circuit's workload: how many slots an autoscaler should provide, and how long the work will
 * take.
 */
import { lastOfFullStreak, provedInARow } from "../apply/failures.ts";
import { PARENTS_CAPABILITY } from "../graph-records.ts";
import { slotUse } from "../pools.ts";
import { consecutiveFailures, type Instant, isDoubted, isFailing, type WorkerRecord } from "../records.ts";
import { MISMATCH_DEFERRED } from "../rejections.ts";
import type { WorkerTraits } from "../scheduling/needs.ts";
import { Tally } from "../scheduling/tally.ts";
import type { State } from "../state/state.ts";
import { otherCause } from "./blame.ts";
import { failingOf } from "./tasks-and-workers.ts";

export interface Workload {
  readonly wanted_slots: number;
  /** How long the current workers need to finish the running and due tasks. Omitted if unknown. */
  readonly finish_ms?: number;
  /** Set if all of the circuit's workers appear to be broken. Identifies one of them. */
  readonly broken?: { readonly worker_id: string; readonly error?: string | undefined };
}

/** The due and leased tasks of one circuit. */
interface Tasks {
  /** How long each running proof has run. */
  readonly running_ms: number[];
  /** Tasks waiting for a slot, whether queued or prefetched. */
  queued: number;
  /**
   * Tasks that have failed twice (doubted) or that no worker can take (unmatched). They are counted
   * separately, because more machines may not help.
   */
  doubted: number;
  doubted_running: number;
  unmatched: number;
  /** The number of doubted tasks that were proved in a row. */
  readonly proved: number;
}

/**
 * A placeholder worker, used for circuits that have no workers yet. It doesn't match tasks that require a
 * label or sealing key, so we request only one slot for all such tasks. Once that first machine registers, we
 * know whether the fleet meets their requirements.
 */
const PLAIN_POOL: WorkerTraits = { labels: {}, capabilities: ["files", PARENTS_CAPABILITY] };

/**
 * Returns the workload of each circuit that has due or leased tasks. The cost depends on the number of leases
 * and workers, but not on the number of waiting tasks.
 */
export function workloads(state: State, now: Instant, targetMs: number): ReadonlyMap<string, Workload> {
  return new Map(
    Array.from(tasksByCircuit(state, now), ([circuit, tasks]): [string, Workload] => {
      const usualMs = state.runMs(circuit);
      const wantedSlots = estimateWantedSlots(tasks, usualMs ?? targetMs, targetMs);
      const broken = brokenWorker(state, circuit, now) ?? unableWorker(state, circuit);
      if (broken !== undefined) return [circuit, { wanted_slots: wantedSlots, broken }];
      const finishMs = estimateFinishMs(tasks, usualMs, workingSlots(state, circuit));
      return [circuit, { wanted_slots: wantedSlots, ...(finishMs !== undefined && { finish_ms: finishMs }) }];
    }),
  );
}

/**
 * The minimum number of consecutive failures for a worker to count as broken. A single failure may be the
 * task's fault, whatever cause was reported.
 */
const BROKEN_THRESHOLD = 2;

/**
 * If all of a circuit's workers appear to be broken, returns the worst one. We read only that worker's last
 * failed task, because an entire fleet can be broken.
 */
function brokenWorker(state: State, circuit: string, now: Instant): Workload["broken"] {
  let worst: WorkerRecord | undefined;
  for (const worker of state.capacity.serving(circuit, "")) {
    if (consecutiveFailures(worker) < BROKEN_THRESHOLD) return undefined;
    if (worst === undefined || consecutiveFailures(worker) > consecutiveFailures(worst)) worst = worker;
  }
  if (worst === undefined) return undefined;
  const { failing } = failingOf(state, worst);
  // Check that the worker's failures are in this circuit, because it can fail one circuit and still prove
  // others.
  const failsIt =
    worst.streaks?.some(([name]) => name === circuit) ||
    state.task(failing?.task_id ?? "")?.circuit === circuit;
  if (!failing || !failsIt) return undefined;
  // Tasks whose mismatch was deferred do wait for a repair, namely of the worker that might prove them.
  const isDeferred = failing.error?.startsWith(`${MISMATCH_DEFERRED}:`);
  if (!isDeferred && otherCause(state, worst, now) !== undefined) return undefined;
  return { worker_id: worst.worker_id, error: failing.error };
}

/**
 * If every worker of a circuit has failed three of its tasks since that worker last proved one, returns the first.
 * Unlike consecutive failures, this evidence survives the proofs of other circuits.
 */
function unableWorker(state: State, circuit: string): Workload["broken"] {
  let first: { readonly worker_id: string; readonly sequence: number } | undefined;
  for (const worker of state.capacity.serving(circuit, "")) {
    const sequence = lastOfFullStreak(worker, circuit);
    if (sequence === undefined) return undefined;
    if (first === undefined || worker.worker_id < first.worker_id)
      first = { worker_id: worker.worker_id, sequence };
  }
  if (first === undefined) return undefined;
  const { worker_id, sequence } = first;
  const [arrival] = state.arrivals(sequence - 1, 1);
  const task = arrival?.sequence === sequence ? state.task(arrival.task_id) : undefined;
  return {
    worker_id,
    error: task?.attempts.findLast((one) => one.worker_id === worker_id && one.error)?.error,
  };
}

function workingSlots({ capacity }: State, circuit: string): number {
  let slots = capacity.slots_by_circuit.get(circuit);
  if (capacity.failing > 0)
    for (const worker of capacity.serving(circuit, ""))
      if (isFailing(worker)) slots -= slotUse(worker, 0).slots;
  return slots;
}

function tasksByCircuit(state: State, now: Instant): ReadonlyMap<string, Tasks> {
  const { capacity, workers } = state;
  const { queue } = state.tasks;
  const circuits = new Map<string, Tasks>();
  const tasksOf = (circuit: string): Tasks => {
    const none = { running_ms: [], queued: 0, doubted: 0, doubted_running: 0, unmatched: 0 };
    const tasks = circuits.get(circuit) ?? { ...none, proved: provedInARow(state, circuit) };
    circuits.set(circuit, tasks);
    return tasks;
  };
  const takeable = queue.takeable(now, (circuit) =>
    capacity.provers.get(circuit) === 0 ? [PLAIN_POOL] : capacity.serving(circuit, ""),
  );
  for (const [circuit, { due }] of queue.demand(now)) {
    if (queue.paused.has(circuit)) continue;
    const tasks = tasksOf(circuit);
    tasks.queued = takeable.promising.get(circuit);
    tasks.doubted = takeable.doubted.get(circuit);
    tasks.unmatched = due - tasks.queued - tasks.doubted;
  }
  const begun = new Tally();
  for (const { task, attempt } of state.leases()) {
    const tasks = tasksOf(task.circuit);
    const { worker_id, phase, granted_at, proving_at = granted_at } = attempt;
    const { max_concurrent_tasks = 1, prefetch = 0 } = workers.get(worker_id) ?? {};
    // Count at most one running lease per slot, since a worker can hold more leases than it has slots.
    // Otherwise, each new machine's extra leases would make the autoscaler request yet another machine.
    const key = `${task.circuit} ${worker_id}`;
    const runs = phase !== "waiting" && begun.get(key) < max_concurrent_tasks - prefetch;
    if (runs) begun.add(key, 1);
    if (isDoubted(task)) tasks[runs ? "doubted_running" : "doubted"]++;
    else if (runs) tasks.running_ms.push(Math.max(0, now - proving_at));
    else if (phase !== "delivering") tasks.queued++;
  }
  return circuits;
}

function estimateWantedSlots(tasks: Tasks, usualMs: number, targetMs: number): number {
  const { running_ms, queued, doubted, doubted_running, unmatched, proved } = tasks;
  // Cap each task's work at `targetMs`, because a task can't use more than one slot. If a proof is taking
  // unusually long, use its elapsed time as the estimate, so that we request other slots for the queued
  // tasks.
  const workOf = (ageMs: number): number => Math.min(Math.max(usualMs, ageMs), targetMs);
  const workMs = running_ms.reduce((sum, ageMs) => sum + workOf(ageMs), queued * workOf(0));
  const slotsFor = (ms: number): number => Math.ceil(ms / targetMs);
  const usual = slotsFor(workMs + (doubted + doubted_running) * workOf(0));
  // Request only one slot for all doubted tasks at first, and double the number of slots each time one of
  // them is proved.
  const trusted = Math.min(usual, slotsFor(workMs) + 2 ** proved);
  const least = slotsFor(workMs) + Math.min(doubted + doubted_running + unmatched, 1);
  return Math.max(trusted, least, running_ms.length + doubted_running);
}

function estimateFinishMs(tasks: Tasks, usualMs: number | undefined, slots: number): number | undefined {
  const { running_ms, doubted, doubted_running, proved } = tasks;
  const queued = tasks.queued + (proved > 0 ? doubted + doubted_running : 0);
  if (usualMs === undefined || queued + running_ms.length === 0) return undefined;
  // Assume that slots take the queued tasks round-robin, in the order in which they become free.
  const leftMs = running_ms.map((ageMs) => Math.max(0, usualMs - ageMs)).sort((a, b) => a - b);
  const longestMs = leftMs.at(-1) ?? 0;
  if (queued === 0) return longestMs;
  if (slots <= 0) return undefined;
  const freeSlots = Math.max(0, slots - leftMs.length);
  const lastFreeMs = leftMs[((queued - 1) % slots) - freeSlots] ?? 0;
  return Math.max(longestMs, lastFreeMs + Math.ceil(queued / slots) * usualMs);
}
