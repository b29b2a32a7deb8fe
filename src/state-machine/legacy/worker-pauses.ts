/**
 * Pauses of workers by the rules of versions 4 to 8. After ten different failed tasks in a row, a worker receives no tasks for a
 * pause, then up to ten, and then a longer pause if these fail too.
 */
import type { AttemptRecord, TaskRecord, WorkerRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { State } from "../state/state.ts";
import { spends } from "../state/task-lifecycle.ts";

/** Different tasks that a worker can fail in a row before it is paused. */
const FAILURES_MAX = 10;
const PAUSE_FIRST_MS = 5_000;
const PAUSE_MAX_MS = 60_000;

/** @param before the task before the attempt ended */
export function recordFailureByRules8(state: State, before: TaskRecord, attempt: AttemptRecord): void {
  const worker = state.workers.get(attempt.worker_id);
  if (state.rules < RULE.pausesWorkers || worker === undefined || !spends(attempt)) return;
  const { failures = 0, paused_until = 0 } = worker;
  // A task that failed before may itself be the cause. Leases from before the last pause were already counted.
  if (before.attempts_spent > 0 || attempt.granted_at < paused_until) return;
  if (before.attempts.some(({ cause }) => cause !== undefined)) return;
  const next = { ...worker, failures: failures + 1 };
  const pauses = next.failures / FAILURES_MAX;
  if (!Number.isInteger(pauses)) state.workers.put(next);
  else {
    const pause_ms = Math.min(PAUSE_MAX_MS, PAUSE_FIRST_MS * 2 ** (pauses - 1));
    state.workers.put({ ...next, paused_until: state.now + pause_ms });
  }
}

/** How many more leases a worker may hold that was paused before. */
export function trialSlotsByRules8({ capacity }: State, { worker_id }: WorkerRecord): number {
  return Math.max(0, FAILURES_MAX - capacity.leases(worker_id).size);
}

/** Marks the worker as recovered, which only rules 9 do. The time always differs from the last one, because tasks compare it for equality. */
export function recoveryByRules9(
  { now, rules }: State,
  before: WorkerRecord | undefined,
): Pick<WorkerRecord, "recovered_at"> {
  return rules === RULE.avoidsWorkers ? { recovered_at: Math.max(now, (before?.recovered_at ?? 0) + 1) } : {};
}
