/**
 * Moves a task to the back of the queue if pool shutdowns keep interrupting it.
 *
 * A task can cause those shutdowns itself, for example if its proof exhausts memory and gets the machine
 * evicted. If it kept its queue position, it would be assigned first every time. We never fail a task for
 * interruptions, though, because a long proof on spot machines shows the same pattern.
 */
import type { AttemptRecord, TaskRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import { PRIORITY_STEP_MS } from "../scheduling/task-queue.ts";
import type { State } from "../state/state.ts";
import { isPrefetched } from "../state/task-lifecycle.ts";

const INTERRUPTIONS_MAX = 10;

/**
 * Counts an interruption, and moves the task to the back of the queue once it reaches the limit.
 *
 * @param attempt An attempt that was released, or lost while its worker was draining.
 */
export function afterInterruption(state: State, pending: TaskRecord, attempt: AttemptRecord): TaskRecord {
  if (state.rules < RULE.countsInterruptions || !mayHaveProved(state, attempt)) return pending;
  const count = (pending.interruptions?.count ?? 0) + 1;
  if (count < INTERRUPTIONS_MAX) return { ...pending, interruptions: { count } };
  // Use a future time to offset the task's priority bonus, which would otherwise keep it at the head of the
  // queue.
  const queuedAt = state.now + Math.max(0, pending.priority) * PRIORITY_STEP_MS;
  return { ...pending, interruptions: { count, queued_at: queuedAt } };
}

/**
 * Whether the attempt may have started proving. If the worker doesn't report phases, we assume so only while
 * it is draining, because such a worker also releases unstarted tasks when it has no capacity for them.
 */
function mayHaveProved({ workers }: State, attempt: AttemptRecord): boolean {
  if (attempt.phase === "proving") return true;
  return !isPrefetched(attempt) && workers.get(attempt.worker_id)?.draining === true;
}
