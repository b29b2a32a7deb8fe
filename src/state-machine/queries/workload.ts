/** How much work each circuit has: the slots that an autoscaler should provide, and the time until the work is done. */
import { provedInARow } from "../apply/failures.ts";
import { PARENTS_CAPABILITY } from "../graph-records.ts";
import { slotUse } from "../pools.ts";
import { failuresInARow, type Instant, isDoubted, isFailing, type WorkerRecord } from "../records.ts";
import type { Traited } from "../scheduling/needs.ts";
import { Tally } from "../scheduling/tally.ts";
import type { State } from "../state/state.ts";
import { failingOf } from "./tasks-and-workers.ts";

export interface Workload {
  readonly wanted_slots: number;
  /** The time that the present workers need for the running and due tasks; absent if it is unknown. */
  readonly finish_ms?: number;
  /** All workers of the circuit seem broken, and this one has failed most. */
  readonly broken?: { readonly worker_id: string; readonly error?: string | undefined };
}

/** The due and leased tasks of one circuit. */
interface Tasks {
  /** How long each running proof has run. */
  readonly running_ms: number[];
  /** Tasks that wait for a slot, in the queue or at a worker. */
  queued: number;
  /** Tasks that have failed twice, or that no worker can take. More machines may not help them, so they are not counted above. */
  doubted: number;
  doubted_running: number;
  unmatched: number;
  /** The number of doubted tasks that were proved in a row. */
  readonly proved: number;
}

/**
 * Stands in for the workers of a circuit that has none. So a task that needs a label or a key starts one machine, which shows whether
 * the fleet has it.
 */
const PLAIN_POOL: Traited = { labels: {}, capabilities: ["files", PARENTS_CAPABILITY] };

/** Lists the circuits that have due or leased tasks. Its cost grows with the leases and workers, and not with the waiting tasks. */
export function workloads(state: State, now: Instant, target_ms: number): ReadonlyMap<string, Workload> {
  return new Map(
    Array.from(tasksByCircuit(state, now), ([circuit, tasks]): [string, Workload] => {
      const usual_ms = state.runMs(circuit);
      const wanted_slots = wantedSlots(tasks, usual_ms ?? target_ms, target_ms);
      const broken = brokenWorker(state, circuit);
      if (broken !== undefined) return [circuit, { wanted_slots, broken }];
      const finish_ms = finishMs(tasks, usual_ms, workingSlots(state, circuit));
      return [circuit, { wanted_slots, ...(finish_ms !== undefined && { finish_ms }) }];
    }),
  );
}

/** One failure can be the task's, whatever its cause. */
const BROKEN_FROM = 2;

/** Reads the last failed task of only one worker, because a whole fleet can be broken. */
function brokenWorker(state: State, circuit: string): Workload["broken"] {
  let worst: WorkerRecord | undefined;
  for (const worker of state.capacity.serving(circuit, "")) {
    if (failuresInARow(worker) < BROKEN_FROM) return undefined;
    if (worst === undefined || failuresInARow(worker) > failuresInARow(worst)) worst = worker;
  }
  if (worst === undefined) return undefined;
  const { failing } = failingOf(state, worst);
  // The worker may still be good for its other circuits.
  const fails_it =
    worst.streaks?.some(([name]) => name === circuit) ||
    state.task(failing?.task_id ?? "")?.circuit === circuit;
  return failing && fails_it ? { worker_id: worst.worker_id, error: failing.error } : undefined;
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
    // A worker holds more leases than it has slots. If all counted as running, each new machine would ask for a further one.
    const place = `${task.circuit} ${worker_id}`;
    const runs = phase !== "waiting" && begun.get(place) < max_concurrent_tasks - prefetch;
    if (runs) begun.add(place, 1);
    if (isDoubted(task)) tasks[runs ? "doubted_running" : "doubted"]++;
    else if (runs) tasks.running_ms.push(Math.max(0, now - proving_at));
    else if (phase !== "delivering") tasks.queued++;
  }
  return circuits;
}

function wantedSlots(tasks: Tasks, usual_ms: number, target_ms: number): number {
  const { running_ms, queued, doubted, doubted_running, unmatched, proved } = tasks;
  // A task fills at most one slot. A proof that runs longer than usual counts with its age, so that the queue does not wait for it.
  const workOf = (age_ms: number): number => Math.min(Math.max(usual_ms, age_ms), target_ms);
  const work_ms = running_ms.reduce((sum, age_ms) => sum + workOf(age_ms), queued * workOf(0));
  const slotsFor = (ms: number): number => Math.ceil(ms / target_ms);
  const usual = slotsFor(work_ms + (doubted + doubted_running) * workOf(0));
  // The doubted tasks get one slot, and each of their proofs doubles it.
  const trusted = Math.min(usual, slotsFor(work_ms) + 2 ** proved);
  const least = slotsFor(work_ms) + Math.min(doubted + doubted_running + unmatched, 1);
  return Math.max(trusted, least, running_ms.length + doubted_running);
}

function finishMs(tasks: Tasks, usual_ms: number | undefined, slots: number): number | undefined {
  const { running_ms, doubted, doubted_running, proved } = tasks;
  const queued = tasks.queued + (proved > 0 ? doubted + doubted_running : 0);
  if (usual_ms === undefined || queued + running_ms.length === 0) return undefined;
  // The slots begin the queued tasks in turn, in the order in which they become free.
  const left_ms = running_ms.map((age_ms) => Math.max(0, usual_ms - age_ms)).sort((a, b) => a - b);
  const longest_ms = left_ms.at(-1) ?? 0;
  if (queued === 0) return longest_ms;
  if (slots <= 0) return undefined;
  const free_slots = Math.max(0, slots - left_ms.length);
  const last_free_ms = left_ms[((queued - 1) % slots) - free_slots] ?? 0;
  return Math.max(longest_ms, last_free_ms + Math.ceil(queued / slots) * usual_ms);
}
