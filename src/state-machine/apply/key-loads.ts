/**
 * Avoids unnecessary key loads by leaving a task to a worker that already has the key loaded and can start it
 * sooner.
 */
import type { KeyLoadCosts } from "../commands.ts";
import type { Instant, TaskRecord, WorkerRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import { doubtedFor } from "../scheduling/avoidance.ts";
import { keyLoadMs } from "../scheduling/fair-share.ts";
import { needsOf } from "../scheduling/needs.ts";
import type { State } from "../state/state.ts";

/** A worker that is pulling tasks, along with its cost of switching circuits. */
export interface PullContext {
  readonly worker: WorkerRecord;
  readonly change_ms: KeyLoadCosts | undefined;
  readonly now: Instant;
}

/**
 * Whether to leave the task to the workers that are already proving its circuit. We do so if they are
 * expected to start all of the circuit's tasks before this worker could load the key. To limit the cost of a
 * wrong estimate, we don't count on a slot whose proof is overdue by more than the key load time.
 *
 * @param prefetches Whether this worker would have to finish another proof first.
 */
export function defersToWarmWorker(
  state: State,
  { worker, change_ms, now }: PullContext,
  task: TaskRecord,
  prefetches: boolean,
): boolean {
  const { circuit } = task;
  const [loadMs, usualMs] = [keyLoadMs(change_ms, circuit), state.runMs(circuit)];
  if (state.rules < RULE.sparesKeyLoads || loadMs === 0 || usualMs === undefined) return false;
  const ownMs = loadMs + (prefetches ? usualMs : 0);
  let unstarted = state.tasks.queue.by_circuit.get(circuit);
  // Try a cheap estimate before reading every lease. It excludes this worker's own prefetched tasks, which
  // the others won't have to prove.
  const { prefetched, leased } = state.tasks;
  const waiting = state.rules >= RULE.countsPrefetchedForLoads ? prefetched.by_circuit.get(circuit) : 0;
  const ahead = unstarted + Math.max(0, waiting - state.capacity.leases(worker.worker_id).size);
  const mayBeSooner = ahead * usualMs <= (leased.get(circuit) - waiting) * (ownMs + usualMs);
  if (!mayBeSooner || task.failing !== undefined) return false;
  const freeIn: number[] = [];
  for (const other of state.capacity.serving(circuit, needsOf(task))) {
    if (other.worker_id === worker.worker_id) continue;
    const held = state
      .leasesOf(other.worker_id)
      .filter((lease) => lease.task.circuit === circuit && lease.attempt.phase !== "delivering");
    const running = held
      .flatMap(({ attempt: { phase, granted_at, proving_at } }) =>
        phase === "waiting" ? [] : (proving_at ?? granted_at) + usualMs - now,
      )
      .sort((a, b) => a - b)
      .slice(0, other.max_concurrent_tasks - (other.prefetch ?? 0));
    unstarted += held.length - running.length;
    for (const leftMs of running) if (leftMs > -loadMs) freeIn.push(Math.max(0, leftMs));
  }
  const [before, slots] = [Math.max(0, unstarted - 1), freeIn.length];
  const slotMs = freeIn.sort((a, b) => a - b)[before % slots];
  return slotMs !== undefined && slotMs + Math.floor(before / slots) * usualMs < ownMs;
}

/**
 * Whether this worker should load the key instead of deferring to workers that already have it. That is the
 * case if the circuit has a due retry that this worker can take, because those workers may be unable to prove
 * it.
 */
export function loadsForRetry(state: State, { worker, now }: PullContext, circuit: string): boolean {
  if (state.rules < RULE.loadsForRetries) return false;
  return state.tasks.queue.hasRetryFor(circuit, now, worker, doubtedFor(worker, now) !== "withheld");
}

/**
 * Returns a memoized {@link defersToWarmWorker} for checking many tasks against a free slot. Each check scans
 * the whole fleet, so equivalent tasks share a result.
 */
export function memoizedDeferralCheck(state: State, pull: PullContext): (task: TaskRecord) => boolean {
  const results = new Map<string, boolean>();
  return (task) => {
    const key = `${task.failing === undefined} ${task.circuit} ${needsOf(task)}`;
    const leaves = results.get(key) ?? defersToWarmWorker(state, pull, task, false);
    results.set(key, leaves);
    return leaves;
  };
}
