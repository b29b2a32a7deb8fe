/**
 * Avoids unnecessary key loads by leaving a task to a worker that already has the key loaded and can start it
 * sooner.
 */
import type { ChangeCosts } from "../commands.ts";
import type { Instant, TaskRecord, WorkerRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import { doubtedFor } from "../scheduling/avoidance.ts";
import { changeMs } from "../scheduling/fair-share.ts";
import { needsOf } from "../scheduling/needs.ts";
import type { State } from "../state/state.ts";

/** A worker that is pulling tasks, along with its cost of switching circuits. */
export interface Asking {
  readonly worker: WorkerRecord;
  readonly change_ms: ChangeCosts | undefined;
  readonly now: Instant;
}

/**
 * Whether to leave the task to the workers that are already proving its circuit, because they are expected to
 * start all of its tasks before this worker could load the key. We ignore proofs that are overdue by more
 * than the load time, which limits the cost of a wrong estimate.
 *
 * @param prefetches Whether this worker would have to finish another proof first.
 */
export function leavesToLoaded(
  state: State,
  { worker, change_ms, now }: Asking,
  task: TaskRecord,
  prefetches: boolean,
): boolean {
  const { circuit } = task;
  const [load_ms, usual_ms] = [changeMs(change_ms, circuit), state.runMs(circuit)];
  if (state.rules < RULE.sparesKeyLoads || load_ms === 0 || usual_ms === undefined) return false;
  const own_ms = load_ms + (prefetches ? usual_ms : 0);
  let unstarted = state.tasks.queue.by_circuit.get(circuit);
  // Try a cheap estimate before reading every lease. It excludes this worker's own prefetched tasks, which
  // the others won't have to prove.
  const { prefetched, leased } = state.tasks;
  const waiting = state.rules >= RULE.countsPrefetchedForLoads ? prefetched.by_circuit.get(circuit) : 0;
  const ahead = unstarted + Math.max(0, waiting - state.capacity.leases(worker.worker_id).size);
  const may_be_sooner = ahead * usual_ms <= (leased.get(circuit) - waiting) * (own_ms + usual_ms);
  if (!may_be_sooner || task.failing !== undefined) return false;
  const free_in: number[] = [];
  for (const other of state.capacity.serving(circuit, needsOf(task))) {
    if (other.worker_id === worker.worker_id) continue;
    const held = state
      .leasesOf(other.worker_id)
      .filter((lease) => lease.task.circuit === circuit && lease.attempt.phase !== "delivering");
    const running = held
      .flatMap(({ attempt: { phase, granted_at, proving_at } }) =>
        phase === "waiting" ? [] : (proving_at ?? granted_at) + usual_ms - now,
      )
      .sort((a, b) => a - b)
      .slice(0, other.max_concurrent_tasks - (other.prefetch ?? 0));
    unstarted += held.length - running.length;
    for (const left_ms of running) if (left_ms > -load_ms) free_in.push(Math.max(0, left_ms));
  }
  const [before, slots] = [Math.max(0, unstarted - 1), free_in.length];
  const slot_ms = free_in.sort((a, b) => a - b)[before % slots];
  return slot_ms !== undefined && slot_ms + Math.floor(before / slots) * usual_ms < own_ms;
}

/**
 * Whether this worker should load the key anyway, because the circuit has a failed task waiting that the
 * workers with the key may be unable to prove.
 */
export function loadsForRetry(state: State, { worker, now }: Asking, circuit: string): boolean {
  if (state.rules < RULE.loadsForRetries) return false;
  return state.tasks.queue.hasRetryFor(circuit, now, worker, doubtedFor(worker, now) !== "withheld");
}

/**
 * Returns a memoized {@link leavesToLoaded} for checking many tasks against a free slot. Each check scans the
 * whole fleet, so equivalent tasks share a result.
 */
export function leavingCheck(state: State, asking: Asking): (task: TaskRecord) => boolean {
  const answers = new Map<string, boolean>();
  return (task) => {
    const key = `${task.failing === undefined} ${task.circuit} ${needsOf(task)}`;
    const leaves = answers.get(key) ?? leavesToLoaded(state, asking, task, false);
    answers.set(key, leaves);
    return leaves;
  };
}
