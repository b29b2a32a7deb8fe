/**
 * Worker pauses in state machine versions 4 to 8. A worker is paused after failing ten different tasks in a
 * row. It then receives up to ten more, and is paused for longer if those fail too.
 */
import type { AttemptRecord, TaskRecord, WorkerRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { State } from "../state/state.ts";
import { spends } from "../state/task-lifecycle.ts";

/** The number of different tasks that a worker can fail in a row before it is paused. */
const FAILURES_MAX = 10;
const PAUSE_FIRST_MS = 5_000;
const PAUSE_MAX_MS = 60_000;

/**
 * Counts a failure against the worker, and pauses it if necessary.
 *
 * @param before The task's record from before the attempt ended.
 */
export function recordFailureByRules8(state: State, before: TaskRecord, attempt: AttemptRecord): void {
  const worker = state.workers.get(attempt.worker_id);
  if (state.rules < RULE.pausesWorkers || worker === undefined || !spends(attempt)) return;
  const { failures = 0, paused_until = 0 } = worker;
  // Don't count the failure if the task has failed before, because the task may be at fault. Also ignore
  // leases that were granted before the last pause ended, because that pause already accounts for them.
  if (before.attempts_spent > 0 || attempt.granted_at < paused_until) return;
  if (before.attempts.some(({ cause }) => cause !== undefined)) return;
  const next = { ...worker, failures: failures + 1 };
  const pauses = next.failures / FAILURES_MAX;
  if (!Number.isInteger(pauses)) state.workers.put(next);
  else {
    const pauseMs = Math.min(PAUSE_MAX_MS, PAUSE_FIRST_MS * 2 ** (pauses - 1));
    state.workers.put({ ...next, paused_until: state.now + pauseMs });
  }
}

/** Returns how many more leases a previously paused worker may take. */
export function trialSlotsByRules8({ capacity }: State, { worker_id }: WorkerRecord): number {
  return Math.max(0, FAILURES_MAX - capacity.leases(worker_id).size);
}

/**
 * Marks the worker as recovered, in version 9 only. The timestamp always increases, because tasks detect a
 * recovery by checking whether it has changed.
 */
export function recoveryByRules9(
  { now, rules }: State,
  before: WorkerRecord | undefined,
): Pick<WorkerRecord, "recovered_at"> {
  return rules === RULE.avoidsWorkers ? { recovered_at: Math.max(now, (before?.recovered_at ?? 0) + 1) } : {};
}
