/**
 * The tables of records, and the synchronous interface through which the state machine reads and writes them. The host decides
 * which records are in memory and which only on disk.
 */

import type { FilePointer, FileRecord } from "./file-records.ts";
import type { ChildrenRecord, GraphStep } from "./graph-records.ts";
import type {
  AddressRecord,
  AnswerRecord,
  AttemptRecord,
  BucketRecord,
  CircuitDefinitionRecord,
  CircuitRecord,
  CommandAnswer,
  ContentRecord,
  EndedEntry,
  EventRecord,
  HistoryRecord,
  InputRecord,
  KeyEntry,
  LocationRecord,
  MemberRecord,
  MetaRecord,
  OperationEntry,
  OperationRecord,
  SystemEventEntry,
  TaskRecord,
  WorkerRecord,
} from "./records.ts";
import type { StatusIn } from "./task-status.ts";
import type { TokenRecord } from "./token-records.ts";

export interface RecordTypes {
  tasks: TaskRecord;
  /** Large inputs, which are not part of the task's record. By task id. */
  inputs: InputRecord;
  workers: WorkerRecord;
  events: EventRecord;
  content: ContentRecord;
  /** Idempotency keys: `scope + "\n" + key`, kept 24 h, and at most a million of them. */
  keys: AnswerRecord;
  /** Buckets of {@link KeyEntry} in order of arrival, by number. */
  key_order: BucketRecord<KeyEntry>;
  /** Buckets of tasks in the order in which they ended, by number. */
  ended: BucketRecord<EndedEntry>;
  operations: OperationRecord;
  /** Buckets of {@link OperationEntry} in order of their entries, by number. */
  operation_order: BucketRecord<OperationEntry>;
  /** Buckets of {@link SystemEventEntry}, by number. */
  system_events: BucketRecord<SystemEventEntry>;
  /** Pages of the work history, by their place in its ring. */
  history: HistoryRecord;
  /** Buckets of command ids with their answers, kept 60 s, by number. */
  commands: BucketRecord<CommandAnswer>;
  /** Registered circuits, by name. */
  circuits: CircuitRecord;
  /** Definitions by the name of their circuit. They have their own table, because keys are too large to keep in memory. */
  circuit_definitions: CircuitDefinitionRecord;
  files: FileRecord;
  /** An index of files by hash, size and owner. */
  file_contents: FilePointer;
  /** An index of files by the instant at which they are due, and their id. */
  file_dues: FilePointer;
  /** Lists of children by the id of their parent. A further page has that id, a space and its number as key. */
  children: ChildrenRecord;
  /** Buckets of {@link GraphStep}, by number. */
  graph_steps: BucketRecord<GraphStep>;
  /** Current and former members, by replica id. */
  members: MemberRecord;
  /** Addresses by replica id. Most replicas have none, because they are where the configuration says. */
  addresses: AddressRecord;
  /** Location hints by node id. */
  locations: LocationRecord;
  /** The secrets of tokens, by their hashes. */
  tokens: TokenRecord;
  /** One record, `meta`. Written by `takeChanges`, not by every command. */
  meta: MetaRecord;
}
export type Table = keyof RecordTypes;
/** Tables that are read in the order of their keys, which are ASCII. */
export type OrderedTable = "files" | "file_dues";

export interface RecordKey {
  readonly table: Table;
  readonly key: string;
}

export interface ArrivalPlace {
  readonly sequence: number;
  readonly task_id: string;
}

/** A task in order of arrival; undefined if it was deleted. An open task may be given as its index entry. */
export interface Arrival {
  readonly sequence: number;
  readonly task: TaskRecord | OpenTask | undefined;
}

/** What scheduling needs of a task's failures. */
export interface Avoiding {
  /** The key is equal for tasks that the same workers may take. */
  readonly key: string;
  readonly doubted?: true;
  /** When the key changes. */
  readonly step_at?: number;
  readonly queued_at?: number;
}

/** The fields of a waiting task that the state machine reads. Memory holds only these. */
export interface TaskIndexEntry
  extends Pick<
    TaskRecord,
    | "task_id"
    | "sequence"
    | "circuit"
    | "content_hash"
    | "input_bytes"
    | "priority"
    | "created_at"
    | "not_before"
    | "deadline"
    | "tags"
    | "owner"
    | "takes_turns"
  > {
  readonly status: StatusIn<"waiting">;
  /** What the task needs of a worker (`scheduling/needs.ts`); absent: nothing. */
  readonly needs?: string;
  /** See `scheduling/avoidance.ts`; absent: the task avoids no worker. */
  readonly avoiding?: Avoiding;
  /** The workers that had a lease of the task. */
  readonly attempts: readonly Pick<AttemptRecord, "worker_id">[];
}

/** An open task: its whole record, or its index entry while it waits. */
export type OpenTask = TaskRecord | TaskIndexEntry;

export function isWhole(task: OpenTask): task is TaskRecord {
  return "blinding" in task;
}

/** What a search needs. The tasks that it rules out may be given like deleted ones, which saves reading or parsing them. */
export interface TaskSearch<Place = ArrivalPlace> {
  readonly wanted?: (place: Place) => boolean;
  /** Tells from the JSON text of a record whether it can match. */
  readonly mayMatch?: (json: string) => boolean;
}

export type FoundTask<Place> = readonly [place: Place, task: OpenTask | undefined];

/** Synchronous access to every record, in memory or on disk. */
export interface Records {
  get<T extends Table>(table: T, key: string): RecordTypes[T] | undefined;
  /** Loads records that will be read soon, with one query. They need not exist. */
  prefetch(table: Table, keys: readonly string[]): void;
  put<T extends Table>(table: T, key: string, record: RecordTypes[T]): void;
  /** `put` for a key that has no record. Saves the query for the old record. */
  add<T extends Table>(table: T, key: string, record: RecordTypes[T]): void;
  delete(table: Table, key: string): void;
  /** The first `limit` keys after `after`; fewer only at the end. */
  keys(table: OrderedTable, after: string, limit: number): readonly string[];
  /**
   * All records that the state machine reads at its start, in any order: `workers`, `circuits`, `members`, `tokens`, `commands`, and at least the
   * open `tasks`.
   */
  live<T extends Table>(table: T): Iterable<readonly [key: string, record: RecordTypes[T]]>;
  /** All open tasks. Cheaper than `live`, because waiting tasks are given as their index entries. */
  openTasks(): Iterable<OpenTask>;
  /**
   * Arrivals with a smaller `sequence` than `before` (default: all), newest first, read lazily. Deleted tasks may be included,
   * so that the caller can limit the number of rows it reads.
   */
  newestTasks(before?: number, search?: TaskSearch): Iterable<Arrival>;
  /** Each place with its task, in order, read lazily with few queries. A waiting task may be given as its index entry. */
  findTasks<Place extends { readonly task_id: string }>(
    places: Iterable<Place>,
    search?: TaskSearch<Place>,
  ): Iterable<FoundTask<Place>>;
  /** Up to `limit` arrivals with a larger `sequence` than `after`, oldest first. Deleted tasks may be included. */
  arrivals(after: number, limit: number): readonly ArrivalPlace[];
}
