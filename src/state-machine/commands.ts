/**
 * The commands of the replicated state machine. Random values, times and ids are chosen before a command is proposed and are
 * part of it, so that every replica reaches the same state. Commands carry a version, so that new code replays an old log to the
 * same state. Their results are in `outcomes.ts`.
 */

import type { ExportLine } from "./export-format.ts";
import type { FileCommandBody, NamedFiles } from "./file-records.ts";
import type { WithCaller } from "./owners.ts";
import type {
  CircuitDefinition,
  CircuitRecord,
  FailureCause,
  InputList,
  Instant,
  LeasePhase,
  OperationRecord,
  SubmittedTask,
  WorkerRecord,
} from "./records.ts";
import type { TaskAction } from "./task-status.ts";
import type { Credential, TokenSecret } from "./token-records.ts";

export type { TaskAction };

interface CommandBase extends WithCaller {
  /** Version of the rules that apply the command: see `rules.ts`. */
  readonly v: number;
  /** A command with an id of the last 60 s (by the times of log entries) changes nothing and returns the first outcome. */
  readonly id: string;
}

/** 16 random hex digits, the secret part of the ids of the leases that are granted. */
export type Nonce = string;

/** A client's idempotency key. A repeat with the same digest returns the first outcome; another digest is refused. */
export interface ClientKey {
  /** Token and route. */
  readonly scope: string;
  readonly key: string;
  /** Hash of the request body. */
  readonly digest: string;
}

interface Submission extends CommandBase {
  /** This field is outside the task, so that rules before version 8 ignore it and tasks are accepted during a deployment. */
  readonly input_retention?: "until-proved";
}

export interface SubmitTask extends Submission {
  readonly type: "submit-task";
  readonly task: SubmittedTask & {
    /** The task is not assigned before this time has passed. */
    readonly delay_ms?: number;
  };
  /** Older rules ignore it here, and would store it in `task`. So a deployment loses some names, and refuses no task. */
  readonly name?: string;
  readonly client_key?: ClientKey;
}
/** Several independent submissions in one log entry. */
export interface SubmitBatch extends Submission {
  readonly type: "submit-batch";
  /** `index`: position in the client's list. The outcome repeats it. */
  readonly items: readonly ({ readonly index: number } & Pick<SubmitTask, "task" | "name">)[];
  readonly client_key?: ClientKey;
}
/** Ends an open task, even if a worker holds it. */
export interface CancelTask extends CommandBase {
  readonly type: "cancel-task";
  readonly task_id: string;
}
/** Requested by a client. A task that ended without a proof becomes pending again; a delayed one becomes pending now. */
export interface RetryTask extends CommandBase {
  readonly type: "retry-task";
  readonly task_id: string;
}
/** Removes an ended task. */
export interface DeleteTask extends CommandBase {
  readonly type: "delete-task";
  readonly task_id: string;
}
/** Proposed by the leader to finalize an upgrade. Its only effect is that of its version, which ends the way back to an older release. */
export interface AdoptRules extends CommandBase {
  readonly type: "adopt-rules";
}
/** Notes a finished backup, and changes nothing else. */
export interface ReportBackup extends CommandBase {
  readonly type: "report-backup";
  readonly folder_id: string;
  readonly lacking_files: number;
}
/** Proposed by the leader. Replicas remove their copies of erased inputs: see `state/erasures.ts`. */
export interface PurgeCopies extends CommandBase {
  readonly type: "purge-copies";
  readonly erased_by: Instant;
}
/** Cancels, retries or deletes several tasks. Tasks that do not allow it, or belong to another owner, are skipped. */
export interface ChangeTasks extends CommandBase {
  readonly type: "change-tasks";
  readonly action: TaskAction;
  readonly task_ids: readonly string[];
}
/** Proposed by the leader. Deletes up to `limit` tasks that ended before `ended_before`. */
export interface PruneTasks extends CommandBase {
  readonly type: "forget-tasks";
  readonly ended_before: Instant;
  readonly limit: number;
}
/** Proposed by the leader. Up to `limit` tasks become pending because their delay has passed, avoid fewer workers, or expire at their deadline. */
export interface AdvanceTasks extends CommandBase {
  readonly type: "advance-tasks";
  readonly limit: number;
  /** The backlog is full, so the retry of a graph must open no further ancestors. Rules without graphs ignore this. */
  readonly full?: true;
}
export interface RegisterWorker extends CommandBase {
  readonly type: "register-worker";
  readonly worker: Pick<
    WorkerRecord,
    | "worker_id"
    | "boot_id"
    | "max_concurrent_tasks"
    | "circuits"
    | "labels"
    | "capabilities"
    | "prefetch"
    | "problems"
  >;
}
/** By circuit: what it costs a worker to load its key and files; absent: nothing. */
export type ChangeCosts = Readonly<Record<string, number>>;
export interface GrantLeases extends CommandBase {
  readonly type: "grant-leases";
  readonly worker_id: string;
  readonly boot_id: string;
  readonly max: number;
  readonly nonce: Nonce;
  readonly change_ms?: ChangeCosts;
}
export interface LeaseReport {
  readonly lease_id: string;
  readonly phase: LeasePhase;
  readonly load_allowance_ms?: number;
  readonly note?: string;
}
/** The worker awaits the answer before it starts its prefetched tasks, so they can be refused. */
export interface Consent {
  /** As in its last pull. */
  readonly change_ms?: ChangeCosts;
  /** Its leases that are still on their way to it. */
  readonly unlisted: readonly string[];
}
/** Leases listed by a heartbeat for the first time, for the first time since they were lost, or with another phase. */
export interface StartLeases extends CommandBase {
  readonly type: "start-leases";
  readonly lease_ids: readonly string[];
  readonly reports?: readonly LeaseReport[];
  readonly consent?: Consent;
}
/** The proof was verified against the task's own statement before this was proposed. */
export interface CompleteLease extends CommandBase {
  readonly type: "complete-lease";
  readonly lease_id: string;
  readonly worker_id: string;
  readonly proof: unknown;
  readonly proof_digest: string;
  /** All public signals of the proof. They are present only if the prover determined some of them. */
  readonly public_inputs?: readonly string[];
  readonly public_values?: string;
  /** How long the proof took, as the worker says. */
  readonly proved_ms?: number;
  /** How long the router took to verify the proof. */
  readonly verified_ms?: number;
  /** The fingerprint of the witness calculator, as the worker says. */
  readonly calculator?: string;
  readonly peak_memory_bytes?: number | undefined;
  /**
   * Also grants up to `max` tasks to the worker. The `boot_id` must match, because the other fields of a completion are not
   * secret, and grants contain private inputs.
   */
  readonly next?: Pick<GrantLeases, "max" | "boot_id" | "nonce" | "change_ms">;
}
/** Verification found the proof invalid. This spends the attempt if the lease is current. */
export interface RejectProof extends CommandBase {
  readonly type: "reject-proof";
  readonly lease_id: string;
  readonly worker_id: string;
  readonly reason: string;
  readonly peak_memory_bytes?: number | undefined;
  /** Present if the proof is of another program, which says nothing about the task. */
  readonly cause?: "machine";
  /** The router's `MACHINE_FAULT_WAIT_MS`. Absent if the proof only misses what its task expects, which is never excused. */
  readonly fault_wait_ms?: number;
}
export interface FailLease extends CommandBase {
  readonly type: "fail-lease";
  readonly lease_id: string;
  readonly worker_id: string;
  readonly error_code: string;
  readonly message: string;
  readonly retryable: boolean;
  /** Whose fault the failure was; absent: the task's. */
  readonly cause?: FailureCause | undefined;
  readonly lacks?: "memory" | undefined;
  readonly peak_memory_bytes?: number | undefined;
  /** The router's `MACHINE_FAULT_WAIT_MS`; absent: the default. */
  readonly fault_wait_ms?: number;
}
export interface ReleaseLease extends CommandBase {
  readonly type: "release-lease";
  readonly lease_id: string;
  readonly worker_id: string;
}
/** Proposed by the leader. `missing`: not listed by its worker for a period; `timed-out`: `max_runtime_ms` exceeded. */
export interface ExpireLease extends CommandBase {
  readonly type: "expire-lease";
  readonly lease_id: string;
  readonly reason: "missing" | "timed-out";
}
/** Proposed by the leader. Ignored if the worker has another `boot_id` by then. `dead` ends all leases of the worker. */
export interface SetWorkerState extends CommandBase {
  readonly type: "set-worker-state";
  readonly worker_id: string;
  readonly boot_id: string;
  readonly state: WorkerRecord["state"];
}
export interface DrainWorker extends CommandBase {
  readonly type: "drain-worker";
  readonly worker_id: string;
}
export interface RemoveWorker extends CommandBase {
  readonly type: "remove-worker";
  readonly worker_id: string;
}
export interface AppendEvent extends CommandBase {
  readonly type: "append-event";
  readonly kind: string;
  /** Compact JSON text of the event as submitted. */
  readonly body: string;
  /** Number of events to keep; absent: all. Older ones are deleted. */
  readonly retain?: number;
  readonly client_key?: ClientKey;
}
/** Proposed by the leader. Deletes all events but the newest `retain`. */
export interface PruneEvents extends CommandBase {
  readonly type: "forget-events";
  readonly retain: number;
}
interface TokenCommand extends CommandBase {
  readonly name: string;
  /** The secrets of this name in the router's `TROIKA_TOKENS`. */
  readonly variable: readonly TokenSecret[];
  readonly credential?: Credential;
}
/** Adds a secret. A secret that the token has already changes nothing. */
export interface PutToken
  extends TokenCommand,
    Partial<Pick<TokenSecret, "role" | "circuits" | "expires_at">> {
  readonly type: "put-token";
  readonly sha256: string;
  /** Rotates the token: its other secrets end after this time, and the new one has their rights by default. */
  readonly overlap_ms?: number;
  /** The secret is from `TROIKA_TOKENS`, so the name may have others. */
  readonly moved?: true;
}
/** Ends all secrets of a name. */
export interface RevokeToken extends TokenCommand {
  readonly type: "revoke-token";
}
/** Proposed by the leader when a secret has expired. */
export interface ExpireTokens extends CommandBase {
  readonly type: "expire-tokens";
}
/** One line of an export of another group. A line that was imported before changes nothing. */
export interface ImportLine extends CommandBase {
  readonly type: "import-line";
  readonly export_id: string;
  /** The number of the line, counted from 1. */
  readonly line: number;
  readonly item: ExportLine;
  /** Only the line of a token has it. */
  readonly credential?: Credential;
}
/** Registers a circuit. A repeat may change the URLs and texts of its definition, and nothing else. */
export interface PutCircuit extends CommandBase {
  readonly type: "put-circuit";
  readonly circuit: Required<Pick<CircuitRecord, "name" | "vk_hash" | "digest">> &
    Pick<CircuitRecord, "max_runtime_ms" | "capability">;
  readonly definition: CircuitDefinition;
  /** Replaces the stored input list, if present. Rules before `inputLists` ignore it, as older code does. */
  readonly inputs?: InputList;
  /** The artifacts, if some are in the store. */
  readonly files?: NamedFiles;
  /** The router has found that the stored definition of the retired circuit has the same digest. */
  readonly revives?: true;
}
/** Retires a circuit: it takes no new tasks from then on, and its open ones are finished. */
export interface RetireCircuit extends CommandBase {
  readonly type: "retire-circuit";
  readonly name: string;
}
/** Stops or resumes handing out the tasks of a circuit. */
export interface PauseCircuit extends CommandBase {
  readonly type: "pause-circuit";
  readonly name: string;
  /** False for a circuit of the code, which has no record. */
  readonly registered: boolean;
  readonly paused: boolean;
}
/** Records the location hint with which a replica was created. */
export interface DescribeMember extends CommandBase {
  readonly type: "describe-member";
  readonly node_id: string;
  readonly location_hint: string;
}

/** Records where a replica is reached from now on. */
export interface PutAddress extends CommandBase {
  readonly type: "put-address";
  readonly replica_id: string;
  readonly address: string;
}

/** Idempotent: a repeat with the same id, type and payload returns the first result. */
export interface PutOperation extends CommandBase {
  readonly type: "put-operation";
  readonly operation: Pick<
    OperationRecord,
    "operation_id" | "type" | "payload_bytes" | "digest" | "schema_version" | "daemon_id" | "timestamp"
  > & { readonly payload: string };
  /** The result is deleted after this time. */
  readonly ttl_ms: number;
  /** The operation fails if its log entry has a later time. */
  readonly not_after?: Instant;
}

export type Command =
  | SubmitTask
  | SubmitBatch
  | ChangeTasks
  | PruneTasks
  | CancelTask
  | RetryTask
  | DeleteTask
  | AdoptRules
  | PutToken
  | RevokeToken
  | ExpireTokens
  | ReportBackup
  | PurgeCopies
  | PauseCircuit
  | AdvanceTasks
  | RegisterWorker
  | GrantLeases
  | StartLeases
  | CompleteLease
  | RejectProof
  | FailLease
  | ReleaseLease
  | ExpireLease
  | SetWorkerState
  | DrainWorker
  | RemoveWorker
  | AppendEvent
  | PruneEvents
  | PutOperation
  | PutCircuit
  | RetireCircuit
  | DescribeMember
  | PutAddress
  | (CommandBase & FileCommandBody & { readonly client_key?: ClientKey })
  | ImportLine;

type Body<C> = C extends Command ? Omit<C, "v" | "id"> : never;
/** A command without version and id. */
export type CommandBody = Body<Command>;

/** Index, term and time of a command's log entry. */
export interface EntryPlace {
  readonly index: number;
  readonly term: number;
  readonly time: Instant;
}
