/** The interface of the client. Methods throw only `ClientError`, or the reason of the caller's abort signal. */

import type { CircuitAnswer, CircuitDefinition, CircuitList, CircuitPaused } from "../api/circuits.ts";
import type {
  Fault,
  FaultAction,
  Health,
  ProofCheck,
  Service,
  Session,
  Status,
  Verified,
} from "../api/cluster.ts";
import type { Appended, CriticalEvent, EphemeralEvent, EventList } from "../api/events.ts";
import type { Imported } from "../api/exports.ts";
import type { Pipeline, Relatives } from "../api/graphs.ts";
import type { History } from "../api/history.ts";
import type {
  CheckpointsTaken,
  ClusterView,
  LeaderTransferred,
  MemberAddition,
  MemberChanged,
  UpgradeFinalized,
} from "../api/members.ts";
import type {
  OperationAnswer,
  OperationFound,
  OperationState,
  OperationSubmission,
  OperationView,
} from "../api/operations.ts";
import type { Overview } from "../api/overview.ts";
import type {
  AttemptView,
  BatchSubmitted,
  BulkDone,
  BulkRequest,
  List,
  MerkleSubmission,
  proofFiles,
  Submission,
  TaskAnswer,
  TaskChanged,
  TaskView,
} from "../api/tasks.ts";
import type { TokenPut, TokenRequest, TokenRevoked, TokensListed } from "../api/tokens.ts";
import type {
  Completed,
  CompletionRequest,
  FailureRequest,
  HeartbeatAnswer,
  HeartbeatRequest,
  LeaseEnded,
  PullRequest,
  Registered,
  Registration,
  WorkerView,
} from "../api/workers.ts";
import type { ContractArgument } from "./calldata.ts";
import type { FileCalls } from "./files.ts";

import type { WorkHints } from "./hints.ts";
import type { Lease, WithLeases } from "./leases.ts";
import type { BatchTask, Explicit, LooseRequest, TaskRequest, WithProof } from "./task-types.ts";
import type { EndedTask } from "./task-waits.ts";

export type { ClientOptions } from "./channel.ts";

export interface CallOptions {
  readonly signal?: AbortSignal;
  /** How long this call is repeated before it throws. With 0, it tries every address once. */
  readonly retry_for_ms?: number;
}

export interface ReadOptions extends CallOptions {
  readonly consistency?: "linearizable" | "stale";
}

export interface WriteOptions extends CallOptions {
  /** The key is random by default, so that automatic repeats create nothing twice. */
  readonly idempotency_key?: string;
}

export interface TaskFilter extends ReadOptions {
  /** One or more statuses, separated by commas. */
  readonly status?: string;
  readonly circuit?: string;
  readonly worker_id?: string;
  readonly tag?: string;
  /** The exact name. If the cluster is too old for this filter, the call throws `version-unknown`. */
  readonly name?: string;
  /** A part of the id, or a short id like `019b5f3a…c41d`. */
  readonly id?: string;
  /** Only waiting tasks whose needs no worker meets. */
  readonly unmatched?: true;
  /** Only tasks that a worker has or had. */
  readonly attempted?: true;
  /** An RFC 3339 time. */
  readonly created_before?: string;
  readonly created_after?: string;
  readonly limit?: number;
  readonly cursor?: string;
}

export interface TaskCalls {
  submitMerkle(task: MerkleSubmission, options?: WriteOptions): Promise<Submission>;
  /** Submits a task. To have the compiler check its input, call `submit<Input>(…)`. */
  submit<Input = unknown, Body extends object = never>(
    circuit: string,
    body: TaskRequest<Explicit<Input>> | LooseRequest<Body>,
    options?: WriteOptions,
  ): Promise<Submission>;
  /** With `wait`, returns when the task ends, or after that number of seconds. */
  get(task_id: string, options?: ReadOptions & { readonly wait?: number }): Promise<TaskAnswer>;
  /** The type parameter is the type of a completed task's proof, such as `Groth16Proof`. */
  get<Proof>(
    task_id: string,
    options?: ReadOptions & { readonly wait?: number },
  ): Promise<WithProof<TaskAnswer, Proof>>;
  /** Returns one page, which can be empty although it has a `next_cursor`. */
  list(filter?: TaskFilter): Promise<List<TaskView>>;
  /** Yields the tasks of all pages, the newest first. `limit` is the size of a page. */
  listAll(filter?: TaskFilter): AsyncGenerator<TaskView, void>;
  attempts(task_id: string, options?: ReadOptions): Promise<List<AttemptView>>;
  /** All parents of a task and a page of its children, with their statuses. */
  relatives(
    task_id: string,
    options?: ReadOptions & { readonly limit?: number; readonly cursor?: string },
  ): Promise<Relatives>;
  /** The tasks that are connected with a task through `after`, and the first cause of a failure. */
  pipeline(task_id: string, options?: ReadOptions): Promise<Pipeline>;
  /** A worker that has the task is told with its next heartbeat. */
  cancel(task_id: string, options?: CallOptions): Promise<TaskChanged>;
  /** Puts a failed, cancelled or expired task into the queue again. A scheduled task becomes due at once. */
  retry(task_id: string, options?: CallOptions): Promise<TaskChanged>;
  /** Removes an ended task with its input and proof. */
  delete(task_id: string, options?: CallOptions): Promise<void>;
  /** Submits tasks for any circuits, in as many requests as they need. Each item has its own result. */
  batch<Input = unknown>(
    items: readonly BatchTask<Explicit<Input>>[],
    options?: WriteOptions,
  ): Promise<BatchSubmitted>;
  /** Cancels, retries or deletes all tasks that match a filter, up to 10,000. `remaining` is the number of further matches. */
  bulk(request: BulkRequest, options?: CallOptions): Promise<BulkDone>;
  /** The proof in the format of snarkjs, or another file that snarkjs needs to verify it. */
  proof(
    task_id: string,
    options?: ReadOptions & { readonly file?: (typeof proofFiles)[number] },
  ): Promise<unknown>;
  /** The type parameter is the type of the file's content, such as `Groth16Proof`. */
  proof<Content>(
    task_id: string,
    options?: ReadOptions & { readonly file?: (typeof proofFiles)[number] },
  ): Promise<Content>;
  /**
   * The arguments of the circuit's verifier contract, as ethers and viem take them. The circuit needs a key on BN254.
   * `Arguments` is not checked: it lets the result fit the types of a contract's ABI.
   */
  calldata<Arguments extends readonly unknown[] = readonly ContractArgument[]>(
    task_id: string,
    options?: ReadOptions,
  ): Promise<Arguments>;
  /** Waits until the task ends, or for `timeout_ms` (60 s by default), and returns the task. */
  wait(task_id: string, options?: ReadOptions & { readonly timeout_ms?: number }): Promise<TaskAnswer>;
  /** The type parameter is the type of a completed task's proof, such as `Groth16Proof`. */
  wait<Proof>(
    task_id: string,
    options?: ReadOptions & { readonly timeout_ms?: number },
  ): Promise<WithProof<TaskAnswer, Proof>>;
  /**
   * Yields each task once, when it has ended, and returns after the last one. It uses at most four connections for any number
   * of tasks. The ids may come from a generator that is still submitting.
   */
  waitMany(
    task_ids: Iterable<string> | AsyncIterable<string>,
    options?: ReadOptions,
  ): AsyncGenerator<EndedTask, void>;
  /** The type parameter is the type of a completed task's proof, such as `Groth16Proof`. */
  waitMany<Proof>(
    task_ids: Iterable<string> | AsyncIterable<string>,
    options?: ReadOptions,
  ): AsyncGenerator<WithProof<EndedTask, Proof>, void>;
}

export interface WorkerFilter extends ReadOptions {
  /** One or more states, separated by commas. */
  readonly state?: string;
  /** Only workers that prove this circuit. */
  readonly circuit?: string;
  readonly limit?: number;
  readonly cursor?: string;
}

export interface WorkerCalls {
  register(worker: Registration, options?: CallOptions): Promise<WithLeases<Registered>>;
  /** Returns an empty list if there was no task within `wait` seconds. */
  pull(worker_id: string, pull: PullRequest, options?: CallOptions): Promise<readonly Lease[]>;
  /** Opens a socket on which the leader announces new tasks, until `signal` is aborted. */
  hints(worker_id: string, boot_id: string, signal: AbortSignal): WorkHints;
  heartbeat(worker_id: string, beat: HeartbeatRequest, options?: CallOptions): Promise<HeartbeatAnswer>;
  /** Errors with the codes lease-unknown, lease-superseded, proof-mismatch and proof-invalid are final. */
  complete(
    lease_id: string,
    completion: CompletionRequest,
    options?: CallOptions,
  ): Promise<WithLeases<Completed>>;
  fail(lease_id: string, failure: FailureRequest, options?: CallOptions): Promise<LeaseEnded>;
  release(
    lease_id: string,
    release: { readonly worker_id: string },
    options?: CallOptions,
  ): Promise<LeaseEnded>;
  drain(worker_id: string, options?: CallOptions): Promise<void>;
  remove(worker_id: string, options?: CallOptions): Promise<void>;
  get(worker_id: string, options?: ReadOptions): Promise<WorkerView>;
  list(filter?: WorkerFilter): Promise<List<WorkerView>>;
}

export interface EventsOptions extends ReadOptions {
  /** Return only later events: a `seq`, the id of an event, or `latest`. By default, begin with the oldest stored event. */
  readonly after?: number | string;
  /** Include events about the system. */
  readonly include?: "system";
}

/** An event about the system, as `{System: {name: body}}`. */
export interface SystemEvent {
  readonly System: Readonly<Record<string, Readonly<Record<string, unknown>>>>;
}

export interface StreamedEvent {
  /** The `after` to continue from. Absent for events that are not stored. */
  readonly id?: string;
  /** Numbers above 2^53 are exact only in `text`. */
  readonly event: CriticalEvent | EphemeralEvent | SystemEvent;
  /** The event as it was submitted. */
  readonly text: string;
}

export interface EventCalls {
  append(event: CriticalEvent | EphemeralEvent, options?: WriteOptions): Promise<Appended>;
  /** With `wait`, returns when there is an event, or after that number of seconds. */
  list(options?: EventsOptions & { readonly limit?: number; readonly wait?: number }): Promise<EventList>;
  /**
   * Yields all stored events and then new ones, without an end. Resumes the stream if the connection breaks, so that each
   * event arrives once and in order. Throws `events-compacted` if some of the events are no longer stored, and other errors if
   * it cannot reconnect within `retry_for_ms`.
   */
  stream(options?: EventsOptions): AsyncGenerator<StreamedEvent, never>;
}

/** The argument of an operation handler. */
export interface CommittedOperation {
  readonly operation_id: string;
  readonly type: string;
  /** Absent if the operation is no longer stored. */
  readonly payload?: unknown;
  readonly log_index: number;
  readonly term: number;
}

export interface OperationFilter extends ReadOptions {
  readonly state?: OperationState;
  /** A log index. */
  readonly after?: number;
  readonly limit?: number;
}

export interface OperationCalls {
  /**
   * Repeats the request until the operation is COMMITTED, or returns its current state after `retry_for_ms`. With `wait`,
   * returns the state after that number of seconds. Throws `operation-failed` if this attempt was refused.
   */
  put(
    operation_id: string,
    operation: OperationSubmission,
    options?: CallOptions & { readonly wait?: number },
  ): Promise<OperationAnswer>;
  get(operation_id: string, options?: ReadOptions): Promise<OperationFound>;
  list(filter?: OperationFilter): Promise<List<OperationView>>;
  /** All operations, in log order. */
  export(options?: ReadOptions): AsyncGenerator<OperationView, void>;
  /**
   * Yields all operations that were committed after log index `after`, and then new ones, each once and in log order. To
   * process each operation exactly once, store its `log_index` in the same transaction as its effects, and continue from there
   * after a crash.
   */
  committed(options: CallOptions & { readonly after: number }): AsyncGenerator<CommittedOperation, never>;
  /** Calls `handler` for each of these operations, one at a time. Rejects if the handler throws. */
  handle(
    handler: (operation: CommittedOperation) => Promise<void>,
    options: CallOptions & { readonly after: number },
  ): Promise<never>;
}

export interface CircuitReadOptions extends ReadOptions {
  /** Includes the names and lengths of a registered circuit's inputs, if the cluster has them. */
  readonly inputs?: boolean;
}

export interface CircuitCalls {
  /** Lists the built-in circuits, and then up to 100 registered circuits at a time. */
  list(
    options?: CircuitReadOptions & { readonly limit?: number; readonly cursor?: string },
  ): Promise<CircuitList>;
  /** Returns a circuit with its verifying key. */
  get(circuit: string, options?: CircuitReadOptions): Promise<CircuitAnswer>;
  /** Registers a circuit. Needs a token with the role operator. */
  put(circuit: string, definition: CircuitDefinition, options?: CallOptions): Promise<CircuitAnswer>;
  /** The circuit takes no new tasks, until `put` registers the same definition again. */
  retire(circuit: string, options?: CallOptions): Promise<void>;
  /** Tasks of a paused circuit are accepted, but not handed out until `resume`. Both calls need a token with the role operator. */
  pause(circuit: string, options?: CallOptions): Promise<CircuitPaused>;
  resume(circuit: string, options?: CallOptions): Promise<CircuitPaused>;
  verify(check: ProofCheck, options?: CallOptions): Promise<Verified>;
}

/** Members of the cluster. Changes need a token with the role operator. */
export interface ClusterCalls {
  get(options?: CallOptions): Promise<ClusterView>;
  /** Adds a learner. It receives the log but does not vote until it is promoted. */
  add(member: MemberAddition, options?: CallOptions): Promise<MemberChanged>;
  promote(node_id: string, options?: CallOptions): Promise<MemberChanged>;
  /** Throws `removal-unsafe` if the remaining replicas could not continue without this one. */
  remove(node_id: string, options?: CallOptions): Promise<MemberChanged>;
  transferLeadership(to?: string, options?: CallOptions): Promise<LeaderTransferred>;
  /** Starts the newest rules after an upgrade. The cluster can then no longer go back to an older release. */
  finalize(options?: CallOptions): Promise<UpgradeFinalized>;
  /** Every replica writes a checkpoint. */
  checkpoint(options?: CallOptions): Promise<CheckpointsTaken>;
  /** The lines of an export, without line ends. They have secret inputs. Throws if the export is cut off. */
  export(options?: ReadOptions): AsyncGenerator<string, void>;
  /** Imports the lines of an export, or its whole text, into an empty cluster. After a failure, the same call continues it. */
  import(lines: string | Iterable<string> | AsyncIterable<string>, options?: CallOptions): Promise<Imported>;
}

/** These calls need an operator's token. */
export interface TokenCalls {
  /** One item for each valid secret. */
  list(options?: CallOptions): Promise<TokensListed>;
  /** Creates a token, or rotates it if `overlap_ms` is set. The caller makes the secret, and sends only its SHA-256. */
  put(name: string, token: TokenRequest, options?: CallOptions): Promise<TokenPut>;
  revoke(name: string, options?: CallOptions): Promise<TokenRevoked>;
}

/** To use the routes of a single replica, create the client with an address that ends in `/replicas/coordinator-2`. */
export interface Client {
  readonly tasks: TaskCalls;
  readonly files: FileCalls;
  readonly workers: WorkerCalls;
  readonly events: EventCalls;
  readonly operations: OperationCalls;
  readonly circuits: CircuitCalls;
  readonly cluster: ClusterCalls;
  readonly tokens: TokenCalls;
  service(options?: CallOptions): Promise<Service>;
  /** Replicas, queue and workers in one answer. It wakes no idle cluster, and needs neither a leader nor a majority. */
  overview(options?: CallOptions): Promise<Overview>;
  /** Numbers of tasks and their times, by minute for the last 24 hours or by hour for the last 30 days. */
  history(
    options?: ReadOptions & { readonly step?: History["step"]; readonly from?: string },
  ): Promise<History>;
  /** What the token may do. */
  session(options?: CallOptions): Promise<Session>;
  /** The health of the cluster or of one replica, also if it is `unhealthy`. Throws if the replica is stopped. */
  health(replica?: string, options?: CallOptions): Promise<Health>;
  status(replica?: string, options?: CallOptions): Promise<Status>;
  /** Whether the cluster accepts writes. */
  ready(options?: CallOptions): Promise<boolean>;
  /** Returns the metrics in the text format of Prometheus. */
  metrics(replica?: string, options?: CallOptions): Promise<string>;
  /** `delay_ms` and `drop_rate` are for `degrade`. */
  fault(
    replica: string,
    action: FaultAction,
    options?: CallOptions & Pick<Fault, "delay_ms" | "drop_rate">,
  ): Promise<void>;
}
