/**
 * Transient failures end a task only when it has been failing for twice the wait for a repair. In a busy fleet, the unfit machines can
 * use up that time during the last round, and one lost connection on the only fit machine would then end the task. So the leader adds
 * their time to the wait that it writes into the log entry, which replicas of every release apply alike.
 */
import type { FailLease } from "../../state-machine/commands.ts";
import type { StateMachine } from "../../state-machine/index.ts";

type Failure = Pick<FailLease, "lease_id" | "cause" | "fault_wait_ms">;

export function withExtendedWait<Report extends Failure>(failure: Report, state: StateMachine): Report {
  const { lease_id, cause, fault_wait_ms } = failure;
  if (cause !== "transient" || !fault_wait_ms) return failure;
  const { failing, attempts } = state.lease(lease_id)?.task ?? {};
  const other = attempts?.findLast((one) => one.cause !== undefined && one.cause !== "transient");
  if (failing?.overdue_at === undefined || other?.ended_at === undefined) return failure;
  return { ...failure, fault_wait_ms: fault_wait_ms + Math.max(0, other.ended_at - failing.overdue_at) };
}
