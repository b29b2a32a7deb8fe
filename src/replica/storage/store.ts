/**
 * Everything that a replica stores in SQLite: the log (log-store.ts), the records as of the last checkpoint (record-store.ts), and
 * in the table `state` its identity, the founding of the group, term and vote, the position of the checkpoint in the log, and the
 * injected fault.
 */

import { checkVersion, VERSIONS } from "../../protocol/versions.ts";
import type {
  HardState,
  LogIndex,
  LogPosition,
  Persist,
  Configuration as RaftConfiguration,
  SnapshotDescriptor,
  Term,
} from "../../raft/index.ts";
import type { Command } from "../../state-machine/commands.ts";
import type { RecordKey } from "../../state-machine/record-store.ts";
import type { Series } from "../../telemetry/totals.ts";
import type { Founding } from "../bootstrap.ts";
import { dropOverflows, ExportOverflow } from "./export-overflow.ts";
import { LogStore } from "./log-store.ts";
import type { Storing } from "./record-store.ts";
import { checkTables, hasTables, TableSet } from "./table-set.ts";
import { TrackedRecords } from "./tracked-records.ts";

/** A fault that an operator has injected. It is stored, because it must outlive the instance until the operator ends it. */
export interface FaultState {
  readonly stopped: boolean;
  readonly isolated: boolean;
  readonly delay_ms: number;
  readonly drop_rate: number;
}
export const NO_FAULT: FaultState = { stopped: false, isolated: false, delay_ms: 0, drop_rate: 0 };

/** The tables hold the state after the entry at `index`. */
interface CheckpointState {
  readonly v: number;
  readonly generation: number;
  readonly index: LogIndex;
  readonly term: Term;
  readonly time: number;
  readonly configuration: RaftConfiguration;
}

/** See failure-record.ts. */
export interface Failure {
  /** The last entry that was applied. */
  readonly index: LogIndex;
  /** Failures in a row at the same entry. */
  readonly count: number;
  readonly at: number;
  readonly error: string;
  /** The version that failed. */
  readonly code: string;
}

/** See consensus/idle-position.ts. */
export type StoredIdlePosition =
  | {
      readonly term: Term;
      readonly index: LogIndex;
      /** Absent in positions of older code, which stored the end of the log also if it was not committed. */
      readonly committed?: true;
      readonly tried_at?: undefined;
    }
  /** When the replica last tried to take part again; 0 after it succeeded. */
  | { readonly tried_at: number };

interface StateValues {
  /** The `v` of the identity is the version of the tables. */
  identity: {
    readonly v: number;
    readonly name: string;
    readonly incarnation: string;
    readonly jurisdiction?: string;
  };
  /** Only an object outside all jurisdictions has this: the jurisdiction of the cluster of its name (membership/retirement.ts). */
  jurisdiction: { readonly v: number; readonly name: string };
  founding: Founding;
  vote: { readonly v: number; readonly term: Term; readonly vote?: string; readonly leader?: string };
  fault: FaultState & { readonly v: number };
  /** Set after this replica was removed: it takes no part in a founding, until it is added again. */
  former: { readonly v: number; readonly founding_id: string; readonly incarnation: string };
  /** This replica has stopped, because that leader has another founding (second-cluster.ts). */
  second_cluster: { readonly v: number; readonly leader: string };
  checkpoint: CheckpointState;
  /** This replica's state was found to differ from the majority's at this entry. */
  differs: { readonly v: number; readonly index: LogIndex };
  failure: Failure & { readonly v: number };
  log_start: LogPosition & { readonly v: number };
  /** The counters of stored-metrics.ts. They include the entries up to `index`. */
  metrics: {
    readonly v: number;
    readonly series: readonly Series[];
    readonly lags: readonly (readonly [peer: string, entries: number])[];
    readonly index: LogIndex;
  };
  requests: { readonly v: number; readonly series: readonly Series[] };
  idle: StoredIdlePosition & { readonly v: number };
  committed: { readonly v: number; readonly index: number };
  /** Nothing reads this. An idle replica on a host writes it to find out whether its storage still works. */
  checked: { readonly v: number; readonly at: number };
}

export class Store {
  readonly log: LogStore;
  readonly #storage: DurableObjectStorage;
  readonly #sql: SqlStorage;
  #durable: { readonly term: Term; readonly vote: string | undefined; readonly leader: string | undefined };
  #tables: TrackedRecords | undefined;
  #checkpoint: CheckpointState | undefined;
  #differsAt: LogIndex | undefined;
  #failure: Failure | undefined;
  /** Another replica's tables, which are not complete yet. */
  #staged: TableSet | undefined;
  /** What exports keep while they are read. */
  #overflowBytes = 0;
  rowsWritten = 0;
  /**
   * The size of the database at the last checkpoint, because the current size would cost a query. It leaves out what exports
   * keep, which is no reason to refuse a task.
   */
  bytesAtCheckpoint: number;
  /** Calls of {@link write}. */
  writes = 0;

  constructor(storage: DurableObjectStorage) {
    this.#storage = storage;
    this.#sql = storage.sql;
    this.#sql.exec(
      "CREATE TABLE IF NOT EXISTS state (key TEXT PRIMARY KEY, body TEXT NOT NULL) WITHOUT ROWID",
    );
    dropOverflows(this.#sql);
    this.#checkpoint = this.state("checkpoint");
    this.#upgrade();
    const { term = 0, vote, leader } = this.state("vote") ?? {};
    this.#durable = { term, vote, leader };
    this.bytesAtCheckpoint = this.databaseBytes;
    this.#differsAt = this.state("differs")?.index;
    this.#failure = this.state("failure");
    this.log = new LogStore(
      this.#sql,
      this.state("log_start") ?? { index: 0, term: 0 },
      this.#checkpoint?.index ?? 0,
    );
  }

  /** Marks the tables as of this version. Older code refuses them from then on. */
  #upgrade(): void {
    const identity = this.state("identity");
    if (identity !== undefined) checkVersion("tables", "the state of this replica", identity);
    checkTables(this.#sql, this.#generation);
    if (identity === undefined) return;
    const { v, ...value } = identity;
    // Tables that are new in version 3 are created when the others are opened.
    if (v < VERSIONS.tables.newest) this.setState("identity", value);
  }

  get databaseBytes(): number {
    return this.#sql.databaseSize;
  }

  overflowOf(export_id: string, database_bytes_max: number): ExportOverflow {
    return new ExportOverflow(this.#sql, export_id, database_bytes_max, (bytes) => {
      this.#overflowBytes += bytes;
    });
  }

  /** Ends a superseded instance: the platform notices it only when it accesses storage. Call it before answering. */
  assertCurrentInstance(): void {
    this.#sql.exec("SELECT 1 FROM state LIMIT 1").toArray();
  }

  state<Key extends keyof StateValues>(key: Key): StateValues[Key] | undefined {
    const row = this.#sql.exec<{ body: string }>("SELECT body FROM state WHERE key = ?", key).toArray()[0];
    if (!row) return undefined;
    return JSON.parse(row.body) as StateValues[Key];
  }

  /**
   * Returns false instead of throwing, because metrics are needed most when the database is full. The row is not counted,
   * because that would change the metrics again.
   */
  setMetrics<Key extends "metrics" | "requests">(key: Key, value: Omit<StateValues[Key], "v">): boolean {
    const { rowsWritten } = this;
    try {
      this.setState(key, value);
    } catch {
      return false;
    }
    this.rowsWritten = rowsWritten;
    return true;
  }

  setState<Key extends keyof StateValues>(key: Key, value: Omit<StateValues[Key], "v">): void {
    this.rowsWritten += this.#sql.exec(
      "INSERT OR REPLACE INTO state (key, body) VALUES (?, ?)",
      key,
      JSON.stringify({ v: VERSIONS.tables.newest, ...value }),
    ).rowsWritten;
  }

  /** Deletes identity, log, vote and founding: from now on this is a new replica. This object must not be used any more. */
  leave(former: Omit<StateValues["former"], "v">): void {
    const staged = this.stageTables();
    this.#storage.transactionSync(() => {
      staged.drop();
      new TableSet(this.#sql, this.#generation).drop();
      this.#sql.exec("DELETE FROM log");
      this.#sql.exec("DELETE FROM state WHERE key <> 'fault'");
      this.setState("former", former);
    });
  }

  hardState(): HardState {
    const stored = this.state("vote");
    return {
      term: stored?.term ?? 0,
      commit: Math.max(
        this.log.commitHint,
        Math.min(this.state("committed")?.index ?? 0, this.log.lastIndex),
      ),
      ...(stored?.vote === undefined ? {} : { vote: stored.vote }),
      ...(stored?.leader === undefined ? {} : { leader: stored.leader }),
    };
  }

  /** The commit index is only a hint, and is stored with the next row of the log. */
  hint(hardState: HardState): void {
    this.log.commitHint = hardState.commit;
  }

  /** Stores that this entry is committed, so that a restart applies it again even without a leader. */
  keepCommitted(index: number): void {
    if (index > (this.state("committed")?.index ?? 0)) this.setState("committed", { index });
  }

  /** Writes a batch atomically. */
  write(persist: Persist<Command>): void {
    const { snapshot, entries, hardState } = persist;
    const voted = hardState !== undefined && this.#isNew(hardState);
    // A single statement needs no transaction.
    if (!snapshot && !voted && this.log.extendedBy(entries)) {
      if (hardState) this.hint(hardState);
      this.rowsWritten += this.log.write(entries);
    } else {
      this.#storage.transactionSync(() => {
        if (snapshot) this.#install(snapshot);
        if (voted) this.#vote(hardState);
        if (hardState) this.hint(hardState);
        this.rowsWritten += this.log.write(entries);
      });
    }
    this.writes++;
  }

  #isNew({ term, vote, leader }: HardState): boolean {
    const before = this.#durable;
    return term !== before.term || vote !== before.vote || leader !== before.leader;
  }

  #vote({ term, vote, leader }: HardState): void {
    this.setState("vote", {
      term,
      ...(vote === undefined ? {} : { vote }),
      ...(leader === undefined ? {} : { leader }),
    });
    this.#durable = { term, vote, leader };
  }

  /** The records that the state machine works on. */
  get records(): TrackedRecords {
    if (this.#tables === undefined) throw new Error("the tables are not open");
    return this.#tables;
  }

  /** The records as of the checkpoint, for a state machine that begins there. */
  openRecords(): TrackedRecords {
    // The old records are released first, because there is no memory for two sets.
    this.#tables = undefined;
    this.#tables = new TrackedRecords(this.#sql, this.#generation);
    return this.#tables;
  }

  get checkpoint(): SnapshotDescriptor | undefined {
    if (this.#checkpoint === undefined) return undefined;
    const { generation, index, term, time, configuration } = this.#checkpoint;
    return { last: { index, term, time }, configuration, handle: handleOf(generation, index) };
  }

  /** Names a checkpoint at `index` for the Raft core. */
  handle(index: LogIndex): string {
    return handleOf(this.#generation, index);
  }

  /** Writes the records that have changed since the last checkpoint, atomically with its position in the log. */
  writeCheckpoint(snapshot: SnapshotDescriptor, changed: readonly RecordKey[], storing?: Storing): void {
    const { last, configuration } = snapshot;
    const checkpoint = { generation: this.#generation, ...last, configuration };
    this.#storage.transactionSync(() => {
      this.rowsWritten += this.records.write(changed, storing);
      this.setState("checkpoint", checkpoint);
    });
    this.#checkpoint = { v: VERSIONS.tables.newest, ...checkpoint };
    this.bytesAtCheckpoint = this.databaseBytes - this.#overflowBytes;
  }

  /** Deletes entries up to `through`, in whole rows and at most `rowsMax` of them. Returns the number of entries deleted. */
  compactLog(through: LogIndex, rowsMax: number): number {
    const { firstIndex } = this.log;
    this.#storage.transactionSync(() => {
      const cut = this.log.compact(through, rowsMax);
      if (cut === undefined) return;
      this.rowsWritten += cut.rowsWritten;
      this.setState("log_start", cut.start);
    });
    return this.log.firstIndex - firstIndex;
  }

  /** Leaves no row with entries up to `through`, which a checkpoint includes. */
  purgeLog(through: LogIndex): void {
    this.compactLog(through, Number.POSITIVE_INFINITY);
    this.rowsWritten += this.log.deleteFree(through);
  }

  purgeSegments(numbers: readonly number[]): void {
    this.#storage.transactionSync(() => {
      for (const number of numbers) this.rowsWritten += this.records.segments.purge(number);
    });
  }

  /** Tables for a snapshot of another replica. They still hold what an earlier download has stored, also before a restart. */
  stageTables(): TableSet {
    this.#staged ??= this.#storage.transactionSync(() => new TableSet(this.#sql, this.#generation + 1));
    return this.#staged;
  }

  /** Runs `fill` in a transaction, unless the staged tables were replaced. It returns the rows written. */
  fillStaged(tables: TableSet, fill: () => number): void {
    if (tables !== this.#staged) return;
    this.#storage.transactionSync(() => {
      this.rowsWritten += fill();
    });
  }

  /** Deletes the staged tables, also those of an earlier instance, unless they are in use by now. */
  dropStaged(): void {
    const staged = hasTables(this.#sql, this.#generation + 1) ? this.stageTables() : undefined;
    this.#staged = undefined;
    if (staged) this.#storage.transactionSync(() => staged.drop());
  }

  /** The staged tables replace those in use and the log. */
  #install(snapshot: SnapshotDescriptor): void {
    const { last } = snapshot;
    this.rowsWritten += this.log.restart(last);
    this.setState("log_start", { index: last.index, term: last.term });
    this.#useStaged(snapshot);
  }

  /** The staged tables replace those in use. The log stays, and must hold every entry after the snapshot. */
  replaceTables(snapshot: SnapshotDescriptor): void {
    this.#storage.transactionSync(() => this.#useStaged(snapshot));
  }

  #useStaged({ last, configuration }: SnapshotDescriptor): void {
    const staged = this.#staged;
    if (staged === undefined) throw new Error(`a snapshot at ${last.index} was not pulled`);
    const before = this.records.tableSet;
    const checkpoint = { generation: staged.number, ...last, configuration };
    this.setState("checkpoint", checkpoint);
    this.#checkpoint = { v: VERSIONS.tables.newest, ...checkpoint };
    this.#staged = undefined;
    before.drop();
    this.#tables = undefined;
    if (this.#differsAt === undefined) return;
    this.rowsWritten += this.#sql.exec("DELETE FROM state WHERE key = ?", "differs").rowsWritten;
    this.#differsAt = undefined;
  }

  /** The last failure of an instance of this replica. */
  get failure(): Failure | undefined {
    return this.#failure;
  }

  set failure(failure: Failure) {
    this.setState("failure", failure);
    this.#failure = failure;
  }

  /** The entry at which this replica's state was found to differ from the majority's. */
  get differsAt(): LogIndex | undefined {
    return this.#differsAt;
  }

  /** The mark stays until a snapshot replaces the tables. */
  markDiffering(index: LogIndex): void {
    this.setState("differs", { index });
    this.#differsAt = index;
  }

  get #generation(): number {
    return this.#checkpoint?.generation ?? 0;
  }
}

function handleOf(generation: number, index: LogIndex): string {
  return `${generation}.${index}`;
}
