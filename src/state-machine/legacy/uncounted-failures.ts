/**
 * Decides which failures don't count toward `max_attempts` in state machine version 8. The first few
 * transient failures don't count. A machine fault doesn't count while there is still a worker that hasn't
 * failed the task.
 */
import type { AttemptRecord, FailureCause, TaskRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import { needsOf } from "../scheduling/needs.ts";
import type { State } from "../state/state.ts";
import { type AttemptEnd, backoff, spends } from "../state/task-lifecycle.ts";
import type { LeaseView } from "../views.ts";

const TRANSIENT_MAX = 5;
/** After this many leases, every failure counts, because workers with new IDs could keep arriving forever. */
const UNCOUNTED_GRANTS_MAX = 200;

/** The workers that would probably fail the task again. */
export function failedOn({ attempts }: Pick<TaskRecord, "attempts">): Set<string> {
  const failures = attempts.filter((attempt) => spends(attempt) && attempt.cause !== "transient");
  return new Set(failures.map(({ worker_id }) => worker_id));
}

export function uncountedByRules8(
  state: State,
  lease: LeaseView,
  reported: FailureCause | undefined,
): AttemptEnd["uncounted"] {
  const { task, attempt } = lease;
  const cause =
    (attempt.outdated && uncountedCause(state, lease, "transient")) ?? uncountedCause(state, lease, reported);
  const repeats = task.attempts.filter((one) => one.cause && one.worker_id === attempt.worker_id).length;
  return cause && { cause, delay_ms: backoff(task.task_id, repeats + 1) };
}

function uncountedCause(
  state: State,
  { task, attempt }: LeaseView,
  cause: FailureCause | undefined,
): AttemptRecord["cause"] {
  if (state.rules < RULE.failureCauses || task.grants > UNCOUNTED_GRANTS_MAX) return undefined;
  if (cause === "transient")
    return task.attempts.filter((one) => one.cause === cause).length < TRANSIENT_MAX ? cause : undefined;
  if (cause !== "machine") return undefined;
  const failed = failedOn(task).add(attempt.worker_id);
  const serving = [...state.capacity.serving(task.circuit, needsOf(task))];
  return serving.some(({ worker_id }) => !failed.has(worker_id)) ? cause : undefined;
}
