/**
 * Transient failures end a task only when it has been failing for twice the wait for a repair. In a busy fleet, the unfit machines can
 * use up that time during the last round, and one lost connection on the only fit machine would then end the task. So the leader adds
 * their time to the wait that it writes into the log entry, which replicas of every release apply alike.
 */
import { longestGap } from "../../state-machine/apply/failures.ts";
import type { FailLease } from "../../state-machine/commands.ts";
import type { StateMachine } from "../../state-machine/index.ts";

type Failure = Pick<FailLease, "lease_id" | "cause" | "fault_wait_ms">;

export function withExtendedWait<Report extends Failure>(failure: Report, state: StateMachine): Report {
  const { lease_id, cause, fault_wait_ms } = failure;
  if (cause !== "transient" || !fault_wait_ms) return failure;
  const { failing, attempts = [] } = state.lease(lease_id)?.task ?? {};
  if (failing?.overdue_at === undefined) return failure;
  const { overdue_at, workers } = failing;
  const round = attempts.filter((one) => one.cause !== undefined && (one.ended_at ?? 0) >= overdue_at);
  const recorded_ms =
    (round.findLast((one) => one.cause !== "transient")?.ended_at ?? overdue_at) - overdue_at;
  // A long record drops attempts, but still names the workers that have failed the round.
  const dropped = workers.filter(
    ({ worker_id, awaited }) => !awaited && !round.some((one) => one.worker_id === worker_id),
  );
  const dropped_ms = dropped.length * longestGap(fault_wait_ms);
  return { ...failure, fault_wait_ms: fault_wait_ms + recorded_ms + dropped_ms };
}
