/**
 * The result types of commands. A rejected command has a `refused` outcome, which uses the HTTP API's error
 * codes.
 */
import type { FileOutcome, LeaseFiles } from "./file-records.ts";
import type { AttemptRecord, Instant, OperationRecord, TaskRecord, ValuesCondition } from "./records.ts";
import type { TokenSecret } from "./token-records.ts";

/**
 * Tells a worker when to start proving a lease. This isn't replicated state. The leader adds it to every
 * grant and heartbeat response, because responses can be lost or reordered.
 */
export interface StartAdvice {
  /**
   * The ID of a lease that this one should start before: the first of the worker's prefetched leases that is
   * less urgent.
   */
  readonly ahead_of?: string;
  /**
   * Set if the circuit is paused or the worker is draining. The worker must not start the proof if it hasn't
   * already.
   */
  readonly halted?: true;
}

/** A lease with the data that its worker needs for the proof. */
export interface LeaseGrant extends StartAdvice {
  readonly lease_id: string;
  readonly task_id: string;
  /** The 1-based number of this lease among all leases of the task. */
  readonly attempt: number;
  readonly circuit: string;
  readonly input: unknown;
  readonly files?: LeaseFiles;
  readonly sealed_to?: string;
  readonly blinding: string;
  /** The public signals of the statement. A signal is null where the prover determines it. */
  readonly public_inputs: readonly (string | null)[];
  readonly context?: string;
  readonly expected_values?: ValuesCondition;
  readonly granted_at: Instant;
  /** When the lease expires. The leader adds this to the response; it isn't replicated state. */
  readonly expires_at?: Instant;
  /**
   * The fingerprints of the circuit's witness calculators that have produced accepted proofs. Also added by
   * the leader.
   */
  readonly calculators?: readonly string[];
  /**
   * Whether this registered circuit has a recorded proving time. Every accepted proof records one, unless the
   * attempt included loading the key. The leader adds this field along with `calculators`.
   */
  readonly proved_before?: boolean;
  readonly max_runtime_ms?: number;
}

type RefusalCode =
  | "task-not-found"
  | "task-conflict"
  | "not-owner"
  | "worker-unknown"
  | "boot-superseded"
  | "lease-unknown"
  | "lease-superseded"
  | "proof-mismatch"
  | "idempotency-key-reused"
  | "operation-id-reused"
  | "circuit-unknown"
  | "circuit-exists"
  | "circuit-retired"
  | "circuit-limit"
  | "file-not-found"
  | "file-complete"
  | "file-limit"
  | "file-in-use"
  | "token-unknown"
  | "token-conflict"
  | "token-limit"
  | "unauthorized"
  | "invalid-request"
  | "group-not-empty"
  | "import-gap"
  | "import-invalid"
  | "import-in-progress"
  /** The state machine threw an error: see `StateMachine.skip`. */
  | "command-failed";

export interface Refused {
  readonly type: "refused";
  readonly code: RefusalCode;
  readonly detail: string;
  /** For `command-failed`, the index of the log entry that failed. */
  readonly log_index?: number;
}

export interface EarlierDeadline {
  /**
   * The deadline of the existing task (for a duplicate) or of an open parent (for a new task), if it is
   * earlier than the requested deadline.
   */
  readonly earlier_deadline?: Instant;
}

export interface Submitted extends EarlierDeadline {
  readonly task_id: string;
  readonly cached: boolean;
  readonly status: TaskRecord["status"];
}

export interface BatchOutcome {
  readonly type: "batch-submitted";
  readonly items: readonly ({ readonly index: number } & Submitted)[];
  /** The rejected items. Omitted if there are none. */
  readonly refused?: readonly ({ readonly index: number } & Pick<Refused, "code" | "detail">)[];
}

export type Outcome =
  | ({ readonly type: "submitted" } & Submitted)
  | BatchOutcome
  | FileOutcome
  | { readonly type: "tasks-changed"; readonly changed: number; readonly skipped: number }
  /** A client canceled or retried the task. `status` is its new status. */
  | { readonly type: "task-changed"; readonly task_id: string; readonly status: TaskRecord["status"] }
  | {
      readonly type: "registered";
      readonly created: boolean;
      readonly leases: readonly LeaseGrant[];
      /**
       * The optional worker protocol features that the current state machine version supports. Omitted if
       * there are none.
       */
      readonly features?: readonly string[];
    }
  /** `leases` is empty if there is no task or no free slot, or if the worker is draining. */
  | { readonly type: "granted"; readonly leases: readonly LeaseGrant[] }
  | {
      readonly type: "completed";
      readonly task_id: string;
      readonly duplicate: boolean;
      readonly accepted_late: boolean;
      readonly leases: readonly LeaseGrant[];
    }
  /** An attempt ended without a proof. `status` is the task's new status. */
  | {
      readonly type: "attempt-ended";
      readonly task_id: string;
      readonly status: TaskRecord["status"];
      readonly attempt: AttemptRecord;
    }
  | { readonly type: "event-appended"; readonly seq: number; readonly log_index: number }
  /** The result of an operation. A duplicate returns the original result for its ID. */
  | {
      readonly type: "operation-applied";
      readonly operation_id: string;
      readonly state: OperationRecord["state"];
      readonly log_index: number;
      readonly term: number;
      /** Why the operation failed. */
      readonly error?: string;
    }
  /** The number of lines imported so far, and whether the import is complete. */
  | { readonly type: "imported"; readonly lines: number; readonly done: boolean }
  | { readonly type: "circuit-put"; readonly created: boolean }
  /** After a rotation, `old_expires_at` is when the last of the old secrets expires. */
  | ({ readonly type: "token-put"; readonly old_expires_at?: Instant } & Pick<
      TokenSecret,
      "role" | "circuits"
    >)
  /** `variable` is true if one of the revoked secrets was defined only in `TROIKA_TOKENS`. */
  | { readonly type: "token-revoked"; readonly variable: boolean }
  | { readonly type: "done" }
  | Refused;

/**
 * Error details are truncated to this length, because they can quote the request, and 64 cached outcomes must
 * fit in one record.
 */
const DETAIL_CHARACTERS_MAX = 500;

export function refused(code: RefusalCode, detail: string): Refused {
  const isTooLong = detail.length > DETAIL_CHARACTERS_MAX;
  return { type: "refused", code, detail: isTooLong ? `${detail.slice(0, DETAIL_CHARACTERS_MAX)}…` : detail };
}

export function workerUnknown(workerId: string): Refused {
  return refused("worker-unknown", `worker ${workerId} is not registered`);
}

export function tokenEnded(): Refused {
  return refused("unauthorized", "the token was revoked, or has expired");
}

/**
 * Returns the error for another token's record, without revealing its owner.
 *
 * @param instead An alternative action to suggest to the caller.
 */
export function notOwner(what: string, instead = ""): Refused {
  return refused(
    "not-owner",
    `${what} belongs to another token: ${instead}use that token or an operator token`,
  );
}

export function bootSuperseded(workerId: string): Refused {
  return refused(
    "boot-superseded",
    `a newer process has registered as worker ${workerId}; give each process its own worker ID`,
  );
}
