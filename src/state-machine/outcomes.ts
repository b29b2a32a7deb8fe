/** The results of commands. Refusals have the codes of the HTTP API. */
import type { FileOutcome, LeaseFiles } from "./file-records.ts";
import type { AttemptRecord, Instant, OperationRecord, TaskRecord, ValuesCondition } from "./records.ts";
import type { TokenSecret } from "./token-records.ts";

/**
 * Says when a worker should start the proof of a lease. It is not part of the state: the leader adds it to each grant, and to each
 * answer to a heartbeat, because answers can be lost or overtake each other.
 */
export interface StartAdvice {
  /** The first of the worker's prefetched leases that is less urgent. */
  readonly ahead_of?: string;
  /** The circuit is paused or the worker drains, so a proof that has not begun must not begin. */
  readonly halted?: true;
}

/** A lease with the data that its worker needs for the proof. */
export interface LeaseGrant extends StartAdvice {
  readonly lease_id: string;
  readonly task_id: string;
  /** Counts grants of the task from 1. */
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
  /** Added by the leader when it answers; not part of the state. */
  readonly expires_at?: Instant;
  /** Those of the circuit. The leader adds them too. */
  readonly calculators?: readonly string[];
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
  /** Index of the entry that failed, with `command-failed`. */
  readonly log_index?: number;
}

export interface EarlierDeadline {
  /** The deadline of the task that answers a duplicate, or of a new task's open parent, if it is before the one that was asked for. */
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
  /** The items that were refused; absent: none. */
  readonly refused?: readonly ({ readonly index: number } & Pick<Refused, "code" | "detail">)[];
}

export type Outcome =
  | ({ readonly type: "submitted" } & Submitted)
  | BatchOutcome
  | FileOutcome
  | { readonly type: "tasks-changed"; readonly changed: number; readonly skipped: number }
  /** A client cancelled or retried the task; `status` is the new one. */
  | { readonly type: "task-changed"; readonly task_id: string; readonly status: TaskRecord["status"] }
  | {
      readonly type: "registered";
      readonly created: boolean;
      readonly leases: readonly LeaseGrant[];
      /** The optional parts of the worker protocol that the rules in force have; absent: none. */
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
  /** An attempt ended without a proof; `status` is the new one of its task. */
  | {
      readonly type: "attempt-ended";
      readonly task_id: string;
      readonly status: TaskRecord["status"];
      readonly attempt: AttemptRecord;
    }
  | { readonly type: "event-appended"; readonly seq: number; readonly log_index: number }
  /** The first result under this operation id. */
  | {
      readonly type: "operation-applied";
      readonly operation_id: string;
      readonly state: OperationRecord["state"];
      readonly log_index: number;
      readonly term: number;
      /** Why it failed. */
      readonly error?: string;
    }
  /** Number of lines imported so far; `done`: all. */
  | { readonly type: "imported"; readonly lines: number; readonly done: boolean }
  | { readonly type: "circuit-put"; readonly created: boolean }
  /** After a rotation, `old_expires_at` is when the last of the older secrets ends. */
  | ({ readonly type: "token-put"; readonly old_expires_at?: Instant } & Pick<
      TokenSecret,
      "role" | "circuits"
    >)
  /** `variable`: one of the secrets was in `TROIKA_TOKENS` alone. */
  | { readonly type: "token-revoked"; readonly variable: boolean }
  | { readonly type: "done" }
  | Refused;

/** The detail can quote the request. It is cut, because 64 outcomes share one record. */
const DETAIL_CHARACTERS_MAX = 500;

export function refused(code: RefusalCode, detail: string): Refused {
  const cut = detail.length > DETAIL_CHARACTERS_MAX;
  return { type: "refused", code, detail: cut ? `${detail.slice(0, DETAIL_CHARACTERS_MAX)}…` : detail };
}

export function workerUnknown(worker_id: string): Refused {
  return refused("worker-unknown", `worker ${worker_id} is not registered`);
}

export function tokenEnded(): Refused {
  return refused("unauthorized", "the token was revoked, or has expired");
}

/** The message does not name the owner. @param instead an alternative for the caller */
export function notOwner(what: string, instead = ""): Refused {
  return refused(
    "not-owner",
    `${what} belongs to another token: ${instead}use that token or an operator token`,
  );
}

export function bootSuperseded(worker_id: string): Refused {
  return refused(
    "boot-superseded",
    `a newer process has registered as worker ${worker_id}; give each process its own worker ID`,
  );
}
