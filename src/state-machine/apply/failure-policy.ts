/**
 * Selects the policy for failed attempts by state machine version. Old logs are replayed with the policies in
 * `legacy/`.
 */

import { afterFailureByRules9, recordFailureByRules9 } from "../legacy/failures.ts";
import { recordFailureByRules8 } from "../legacy/worker-pauses.ts";
import type { AttemptRecord, TaskRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { State } from "../state/state.ts";
import { type AttemptEnd, mayStillRun, spends } from "../state/task-lifecycle.ts";
import { afterFailure, type Fault, recordFailure } from "./failures.ts";

interface FailurePolicy {
  /**
   * Whether the attempt was lost while its worker was draining. That isn't the task's fault, so its limit on
   * lost workers is raised by one.
   */
  isAnnouncedLoss(state: State, workerId: string, end: AttemptEnd): boolean;
  /**
   * Whether the attempt counts as a failure, in which case `afterFailure` and `recordFailure` apply. Not
   * called if `isAnnouncedLoss` is true.
   */
  isFailure(end: AttemptEnd): boolean;
  /** Decides which workers may retry the pending task, or fails it. */
  afterFailure(state: State, pending: TaskRecord, attempt: AttemptRecord, fault: Fault): TaskRecord;
  /** Counts the failure against its worker. `task` is the record from before the attempt ended. */
  recordFailure(state: State, task: TaskRecord, attempt: AttemptRecord, fault: Fault): void;
}

const CURRENT: FailurePolicy = {
  isAnnouncedLoss: (state, workerId, end) =>
    mayStillRun(end) && state.workers.get(workerId)?.draining === true,
  isFailure: (end) => !end.final && (spends(end) || mayStillRun(end)),
  afterFailure,
  recordFailure,
};

const RULES_9: FailurePolicy = {
  isAnnouncedLoss: () => false,
  isFailure: (end) => !end.final && spends(end),
  afterFailure: afterFailureByRules9,
  recordFailure: recordFailureByRules9,
};

const UP_TO_RULES_8: FailurePolicy = {
  isAnnouncedLoss: () => false,
  isFailure: spends,
  afterFailure: (_state, pending) => pending,
  recordFailure: recordFailureByRules8,
};

export function failurePolicy(rules: number): FailurePolicy {
  if (rules >= RULE.blamesByEvidence) return CURRENT;
  return rules >= RULE.avoidsWorkers ? RULES_9 : UP_TO_RULES_8;
}
