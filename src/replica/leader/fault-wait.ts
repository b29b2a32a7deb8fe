/**
 * Transient failures end a task only when it has been failing for twice the wait for a repair. In a busy fleet, the unfit machines can
 * use up that time during the last round, and one lost connection on the only fit machine would then end the task. So the leader adds
 * their time to the wait that it writes into the log entry, which replicas of every release apply alike.
 *
 * That time is not recorded, so the leader takes the lower of two upper bounds. Neither may fall when the task's record drops an attempt,
 * because the failing time that was counted under a longer wait could then end the task at once.
 */
import { longestGap } from "../../state-machine/apply/failures.ts";
import type { FailLease } from "../../state-machine/commands.ts";
import type { StateMachine } from "../../state-machine/index.ts";
import { ATTEMPTS_MAX } from "../../state-machine/state/task-lifecycle.ts";

type Failure = Pick<FailLease, "lease_id" | "cause" | "fault_wait_ms">;

export function withExtendedWait<Report extends Failure>(failure: Report, state: StateMachine): Report {
  const { lease_id, cause, fault_wait_ms } = failure;
  if (cause !== "transient" || !fault_wait_ms) return failure;
  const { failing, attempts = [], deadline } = state.lease(lease_id)?.task ?? {};
  if (failing?.overdue_at === undefined) return failure;
  const newest = attempts.slice(-ATTEMPTS_MAX / 2).filter((one) => one.outcome !== undefined);
  const unfit = failing.workers.filter(
    ({ worker_id, awaited }) =>
      !awaited && newest.findLast((one) => one.worker_id === worker_id)?.cause !== "transient",
  );
  if (unfit.length === 0) return failure;
  const recorded_at = newest.findLast((one) => one.cause !== "transient")?.ended_at ?? 0;
  // A full record drops the oldest failure of its second half, so all dropped ones ended before this time.
  const dropped_by = newest.find((one) => one.outcome === "failed")?.ended_at ?? state.time;
  const wait_ends_at = (attempts[0]?.granted_at ?? 0) + fault_wait_ms;
  const by_time_ms = Math.max(recorded_at, dropped_by, wait_ends_at) - wait_ends_at;
  // A worker fails a round only once, unless the task has a deadline.
  const by_count_ms = deadline === undefined ? unfit.length * longestGap(fault_wait_ms) : Infinity;
  return { ...failure, fault_wait_ms: fault_wait_ms + Math.min(by_time_ms, by_count_ms) };
}
