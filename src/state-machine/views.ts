/** Queries of the state machine and the types of their results. */

import type { ClientKey, TaskAction } from "./commands.ts";
import type { FileRecord, FileView, StoredReference } from "./file-records.ts";
import type { BatchOutcome, Outcome, Refused, StartAdvice } from "./outcomes.ts";
import type { WithCaller } from "./owners.ts";
import type {
  AttemptOutcome,
  AttemptRecord,
  CircuitDefinition,
  CircuitRecord,
  HistoryRecord,
  InputList,
  Instant,
  OperationRecord,
  TaskRecord,
  TaskStatus,
  ValuesCondition,
  WorkerRecord,
} from "./records.ts";

export interface HeartbeatResult {
  readonly leases: readonly (StartAdvice & {
    readonly lease_id: string;
    readonly directive: "continue" | "cancel" | "lost";
    /** RFC 3339; absent for `cancel` and `lost`. */
    readonly expires_at?: string;
    readonly max_runtime_ms?: number;
  })[];
  /** Leases granted to this worker that it did not list. */
  readonly missing: readonly string[];
}

/** All conditions must apply. */
export interface TaskFilter {
  /** The task has one of these. */
  readonly statuses?: readonly string[];
  readonly circuit?: string;
  /** The worker, or one of this pool, has or had a lease of the task. */
  readonly worker_id?: string;
  readonly tag?: string;
  /** The task has or had a lease. */
  readonly attempted?: boolean;
  readonly created_before?: Instant;
  readonly created_after?: Instant;
}

/** All conditions must apply. */
export interface WorkerFilter {
  /** The worker has one of these. */
  readonly states?: readonly string[];
  readonly circuit?: string;
}

export type Query = WithCaller & Question;

type Question =
  | { readonly type: "task"; readonly task_id: string }
  | { readonly type: "relatives"; readonly task_id: string; readonly limit: number; readonly cursor?: string }
  | { readonly type: "pipeline"; readonly task_id: string }
  | ({ readonly type: "dependents" } & DependentsQuery)
  /** Reads the result of a task. `prover` says whether the caller's token has the prover role. */
  | { readonly type: "result"; readonly task_id: string; readonly prover: boolean }
  /** Up to `limit` of these tasks that have ended or do not exist. */
  | { readonly type: "ended-tasks"; readonly task_ids: readonly string[]; readonly limit: number }
  /** Lists tasks, the newest first. */
  | (TaskFilter & {
      readonly type: "tasks";
      readonly limit: number;
      readonly cursor?: string;
      /** A part of the task's id: see `idMatcher`. */
      readonly id?: string;
      /** The task's exact name. */
      readonly name?: string;
      readonly unmatched?: boolean;
    })
  /** Ids of the tasks that the caller can cancel or retry. A task that changes between two pages may be in both. */
  | (TaskFilter & {
      readonly type: "changeable";
      readonly action: TaskAction;
      readonly limit: number;
      readonly cursor?: string;
    })
  | { readonly type: "lease"; readonly lease_id: string }
  /** The outcome of a batch or a single submission with this idempotency key. Checked before the statements of a repeat are computed. */
  | { readonly type: "batch"; readonly client_key: ClientKey }
  /** Lists workers in order of their ids. */
  | (WorkerFilter & { readonly type: "workers"; readonly limit: number; readonly cursor?: string })
  | { readonly type: "worker"; readonly worker_id: string }
  /** Reads a file that the caller has uploaded or may read. `prover` says whether the caller's token has the prover role. */
  | {
      readonly type: "file";
      readonly file_id: string;
      readonly use: "upload" | "read";
      readonly prover: boolean;
    }
  /** Lists the files that the caller may delete, in order of their ids. */
  | { readonly type: "files"; readonly limit: number; readonly cursor?: string }
  | { readonly type: "file-view"; readonly file_id: string }
  | ({ readonly type: "restore" } & RestoreQuery)
  /** Selects the files that the caller's tasks and circuits may refer to. */
  | { readonly type: "nameable-files"; readonly file_ids: readonly string[] }
  /** Reads a registered circuit. */
  | { readonly type: "circuit"; readonly name: string; readonly inputs?: true }
  | { readonly type: "circuits"; readonly limit: number; readonly cursor?: string; readonly inputs?: true }
  /** Reads the key hashes of registered circuits. A circuit that needs a capability outside `capabilities` is left out. */
  | {
      readonly type: "circuit-keys";
      readonly names: readonly string[];
      readonly capabilities?: readonly string[] | "all";
    }
  /** The steps from the one that includes `from` to the one that includes `to`; absent: from the oldest. */
  | {
      readonly type: "history";
      readonly step: HistoryRecord["step"];
      readonly from?: Instant;
      readonly to: Instant;
    }
  | { readonly type: "operation"; readonly operation_id: string }
  /** Lists operations in log order, from the first one after log index `after`. */
  | {
      readonly type: "operations";
      readonly state?: OperationState;
      readonly after: number;
      readonly limit: number;
    };

export interface RestoreQuery {
  readonly export_id?: string;
  readonly file_ids?: readonly string[];
}

export interface RestoreView {
  readonly accepts_import: boolean;
  /** Those of the `file_ids` that the cluster has never had, or has deleted. */
  readonly unknown_files: readonly string[];
  /** The import of this export is complete. */
  readonly is_imported: boolean;
  /** Those of the `file_ids` that are complete. */
  readonly files: readonly Pick<FileRecord, "file_id" | "sha256" | "bytes" | "part_bytes" | "parts">[];
}

/** Results by the type of the query; null if the record does not exist. */
export interface QueryAnswers {
  readonly task: TaskView | null;
  readonly relatives: Relatives | null;
  readonly pipeline: Pipeline | null;
  readonly dependents: Dependents;
  readonly result: TaskResult | null;
  readonly "ended-tasks": EndedTasks;
  readonly tasks: Page<TaskSummary>;
  readonly changeable: ChangeablePage;
  readonly batch: BatchOutcome | Extract<Outcome, { readonly type: "submitted" }> | Refused | null;
  readonly lease: LeaseStanding | null;
  readonly workers: Page<WorkerView>;
  readonly worker: WorkerView | null;
  readonly file: FileRecord | null;
  readonly files: Page<FileView>;
  readonly "file-view": FileView | null;
  readonly restore: RestoreView;
  readonly "nameable-files": readonly StoredReference[];
  readonly circuit: CircuitView | null;
  /** `paused`: the names of all paused circuits, also of built-in ones; absent: none. */
  readonly circuits: Page<CircuitView> & { readonly paused?: readonly string[] };
  readonly "circuit-keys": Readonly<Record<string, string>>;
  readonly history: HistoryView;
  readonly operation: OperationView | null;
  readonly operations: OperationsPage;
}

/** `Record` without `Secrets`. A whole record is not assignable to this type, so it cannot be returned by mistake. */
type Without<Record, Secrets extends keyof Record> = Omit<Record, Secrets> & {
  readonly [Secret in Secrets]?: never;
};

export interface Page<Item> {
  readonly items: readonly Item[];
  readonly next_cursor?: string;
}

export interface Relative {
  readonly task_id: string;
  /** `status` and `circuit` are absent if the task was deleted. */
  readonly status?: TaskStatus;
  readonly circuit?: string;
}

export interface Relatives {
  readonly parents: readonly (Relative & { readonly name: string })[];
  readonly children: readonly Relative[];
  readonly open_children: number;
  readonly next_cursor?: string;
}

export interface PipelineStep
  extends Pick<TaskRecord, "task_id" | "name" | "circuit" | "status" | "after" | "failed_parent"> {
  /** Only the leader knows it. */
  readonly progress?: number;
}

export interface Pipeline {
  /** In order of submission. */
  readonly steps: readonly PipelineStep[];
  /** More tasks are connected than the steps. */
  readonly truncated: boolean;
  /** The step because of which the task has failed, or else the first one that ended without a result. */
  readonly first_cause?: Pick<TaskRecord, "task_id" | "error">;
}

/** A parent, and the position of the first child that has not been looked at. */
interface UnreadChildren {
  readonly task_id: string;
  readonly position: number;
}

/** Finds the blocked descendants of these tasks that the caller would not cancel with this filter. */
export interface DependentsQuery extends WithCaller {
  readonly from: readonly UnreadChildren[];
  readonly filter: TaskFilter;
}

export interface Dependents {
  readonly found: readonly string[];
  /** Where the search goes on. */
  readonly rest: readonly UnreadChildren[];
}

export type TaskResult = Pick<TaskRecord, "task_id" | "circuit"> &
  ({ readonly file: StoredReference } | Pick<TaskRecord, "proof" | "public_inputs" | "public_values">);

export interface EndedTasks {
  readonly ended: readonly TaskView[];
  readonly not_found: readonly string[];
  /** More of the tasks have ended or do not exist than the answer lists. */
  readonly more: boolean;
}

/** `others`: number of matching tasks that belong to other owners; absent: none. */
export interface ChangeablePage extends Page<string> {
  readonly others?: number;
}

type HiddenOfTask =
  | "registered"
  | "takes_turns"
  | "avoids"
  | "failing"
  | "interruptions"
  | "awaits"
  | "retries_parents"
  | "input"
  | "blinding"
  | "content_hash"
  | "context"
  | "expected_values"
  | "proof_digest"
  | "attempts";

/** A task in a list, without its large fields. */
export type TaskSummary = Without<TaskRecord, HiddenOfTask | "files" | "proof" | "public_values"> &
  WaitDetails &
  Progress & {
    /** With the filter `worker_id`: how the last attempt of this worker ended. Absent while it lasts. */
    readonly worker_outcome?: AttemptOutcome;
  };

/** The fields of an open task's view that are derived from the queue, the workers and its circuit. */
export interface WaitDetails {
  /** The task's circuit is paused. */
  readonly paused?: true;
  /** No worker of its circuit has what it needs. */
  readonly unmatched?: true;
  /** What the task waits for. Only open tasks have it. */
  readonly waiting?: Wait;
  /** The limit of the circuit, where an open task has none of its own. */
  readonly max_runtime_ms?: number;
}

/** What an open task can wait for. `api/waiting.ts` has the words for each. */
export const WAITS = [
  "parents",
  "start-time",
  "resume",
  "worker",
  "matching-worker",
  "paused-worker",
  "other-worker",
  "retry",
  "turn",
  "heartbeat",
  "files",
  "slot",
  "proof",
  "delivery",
] as const;

export interface Wait {
  readonly for: (typeof WAITS)[number];
  /** The names of the parents that a blocked task waits for. */
  readonly parents?: readonly string[];
  /** When the task is tried next, where a time decides that. */
  readonly until?: Instant;
  /** The last attempt failed for this cause, and did not count. */
  readonly fault?: Required<Pick<AttemptRecord, "worker_id" | "cause">> & Pick<AttemptRecord, "excused">;
  /** The task went to the end of the queue, because stopping pools have interrupted its proof this many times. */
  readonly interruptions?: number;
  /** What the worker that holds the task says. */
  readonly note?: string;
  /** A worker that says why it cannot prove the circuit. */
  readonly unable?: string;
  /** The cluster has no live workers at all. */
  readonly no_workers?: true;
}

interface Progress {
  /** Progress of the current attempt, from 0 to 1. Added by the leader when it answers; not part of the state. */
  readonly progress?: number;
}

/** A task without its secret fields. */
export type TaskView = Without<Omit<TaskRecord, "files">, Exclude<HiddenOfTask, "expected_values">> &
  WaitDetails &
  Progress & {
    readonly history: readonly AttemptView[];
    readonly files?: Readonly<Record<string, ShownFile>>;
  };

export type ShownFile = Partial<StoredReference> & { readonly bytes: number; readonly url?: never };

export type AttemptView = Without<AttemptRecord, "lease_id" | "boot_id"> & {
  /** Number of the lease, from 1. */
  readonly attempt: number;
};

/** A registered circuit. In lists, its definition lacks the key. */
export type CircuitView = Pick<CircuitRecord, "name" | "vk_hash" | "retired"> & {
  readonly paused?: true;
  /** Absent for a retired circuit whose definition is no longer stored. */
  readonly definition?: CircuitDefinition;
  /** Present only if the query asks for it. Older routers would pass it on to programs that reject it. */
  readonly inputs?: InputList;
};

type Column = readonly number[];

/** Each column has a number for each step, or is empty. */
export interface CircuitHistory {
  /** Absent in the columns that sum all other circuits. */
  readonly circuit?: string;
  readonly submitted: Column;
  readonly completed: Column;
  readonly failed: Column;
  readonly lost: Column;
  /** A column for each of `bounds_ms`, and one for longer times. */
  readonly waiting: readonly Column[];
  readonly proving: readonly Column[];
}

export interface HistoryView {
  readonly step: HistoryRecord["step"];
  /** The start of each step, in seconds since 1970. */
  readonly times: Column;
  readonly bounds_ms: Column;
  readonly circuits: readonly CircuitHistory[];
}

/** The data of a lease that is needed to verify a proof. */
export interface LeaseStanding {
  readonly task_id: string;
  readonly circuit: string;
  readonly public_inputs: readonly (string | null)[];
  readonly expected_values?: ValuesCondition;
  readonly status: TaskStatus;
  /** Digest of the accepted proof, from this lease or another one. */
  readonly proof_digest?: string;
  readonly worker_id: string;
  readonly outcome?: AttemptOutcome;
}

/** A lease with its task. It contains secrets, so it must not leave the coordinator. */
export interface LeaseView {
  readonly task: TaskRecord;
  readonly attempt: AttemptRecord;
  /** True while the lease is the task's current one. */
  readonly current: boolean;
}

/** `leases`: ids of the current ones, without their secret part. */
export type WorkerView = Without<
  WorkerRecord,
  | "boot_id"
  | "owner"
  | "first_registered_at"
  | "recovered_at"
  | "failures"
  | "final_errors"
  | "paused_until"
  | "yields_until"
  | "failed_task"
  | "streaks"
> & {
  readonly leases: readonly string[];
  /** The machine seems broken. The task and its error are absent if the caller may not see them. */
  readonly failing?: {
    readonly failures: number;
    /** So many of the failures were final errors; absent: none. */
    readonly final_errors?: number;
    readonly task_id?: string;
    readonly error?: string;
  };
  /** The worker receives no doubted tasks until then, because this many in a row failed. */
  readonly paused?: { readonly until: Instant; readonly failures: number };
  /** Only the leader knows `heard_ms_ago` and `progress`. */
  readonly heard_ms_ago?: number;
  /** The progress of each lease, from 0 to 1. */
  readonly progress?: Readonly<Record<string, number>>;
};

/** `PENDING`: appended. `REPLICATED`: stored by a majority. The state machine itself does not know these two. */
export type OperationState = "PENDING" | "REPLICATED" | OperationRecord["state"];

/** `payload` is JSON text. */
export type OperationView = Pick<
  OperationRecord,
  | "operation_id"
  | "type"
  | "payload"
  | "schema_version"
  | "daemon_id"
  | "timestamp"
  | "log_index"
  | "term"
  | "error"
> & {
  readonly state: OperationState;
  /** When the operation was committed or failed. */
  readonly time?: number;
  readonly expires_at?: number;
};
export interface OperationsPage extends Page<OperationView> {
  /** The cursor that stands for the applied index. It is present only after an import. */
  readonly complete_to?: number;
}

/** Number and total payload size of the stored operations, and their limits. */
export interface OperationSpace {
  readonly count: number;
  readonly count_max: number;
  readonly bytes: number;
  readonly bytes_max: number;
}

export interface Backlog {
  readonly tasks: number;
  readonly bytes: number;
}

/** Limits that the leader enforces before it appends commands. */
export interface Limits extends Backlog {
  /** If set, no new records may be created, for this reason. */
  readonly full?: string | undefined;
}

export interface CircuitCounts {
  readonly name: string;
  /** The number of waiting tasks, including delayed ones. */
  readonly waiting: number;
  readonly leased: number;
  /** Workers that are neither dead nor draining. */
  readonly provers: number;
  readonly paused?: true;
  /** Waiting tasks with needs that none of these workers meets; absent: none. */
  readonly unmatched?: number;
  /** The slots of these workers, without their places for prefetching. */
  readonly slots: number;
}

export interface Counts {
  /** Tasks by status. Ended ones are still counted after they were deleted. */
  readonly tasks: Readonly<Record<TaskStatus, number>>;
  readonly workers: {
    readonly total: number;
    readonly active: number;
    readonly suspect: number;
    readonly dead: number;
  };
  /**
   * `total`: slots of all workers that are not dead; a draining one counts only with the leases that it still holds.
   * `used`: leases held. `available` = `total` − `used`.
   */
  readonly capacity: { readonly total: number; readonly used: number; readonly available: number };
  /** The pools with an active worker, and the slots of all workers that are not dead, without the places for prefetching. */
  readonly fleet: { readonly pools: number; readonly slots: number; readonly busy: number };
  /** Tasks that have not ended, and the bytes of their inputs. */
  readonly backlog: Backlog;
  /** Circuits that have waiting or leased tasks, or workers, or are paused, in any order. */
  readonly circuits: readonly CircuitCounts[];
  /** Leases granted, by worker. */
  readonly tasks_assigned: Readonly<Record<string, number>>;
  /** Leases granted to deleted workers, so that the sum never decreases. */
  readonly tasks_assigned_before: number;
  readonly commands_refused: number;
  /** Log entries that were skipped because the state machine failed to apply them. */
  readonly entries_failed: number;
  readonly assignments_failed: number;
}
