/**
 * A task can get every pool drained, for example if its proof exhausts the memory, and the machine is evicted. It would be handed out
 * first forever. A long proof on spot machines looks the same, so the task never fails for this reason, and only loses its place.
 */
import type { AttemptRecord, TaskRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import { PRIORITY_STEP_MS } from "../scheduling/task-queue.ts";
import type { State } from "../state/state.ts";
import { isPrefetched } from "../state/task-lifecycle.ts";

const INTERRUPTIONS_MAX = 10;

/** @param attempt was released, or lost while its worker was draining */
export function afterInterruption(state: State, pending: TaskRecord, attempt: AttemptRecord): TaskRecord {
  if (state.rules < RULE.countsInterruptions || !mayHaveProved(state, attempt)) return pending;
  const count = (pending.interruptions?.count ?? 0) + 1;
  if (count < INTERRUPTIONS_MAX) return { ...pending, interruptions: { count } };
  // The later time cancels the bonus of a priority, which would keep the task at the head of the queue.
  const queued_at = state.now + Math.max(0, pending.priority) * PRIORITY_STEP_MS;
  return { ...pending, interruptions: { count, queued_at } };
}

/** A worker that reports no phases also releases tasks for which it has no room, so its releases count only while it drains. */
function mayHaveProved({ workers }: State, attempt: AttemptRecord): boolean {
  if (attempt.phase === "proving") return true;
  return !isPrefetched(attempt) && workers.get(attempt.worker_id)?.draining === true;
}
