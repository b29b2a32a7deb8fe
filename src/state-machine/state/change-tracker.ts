/**
 * Tracks which records have changed since the last checkpoint, and notifies open snapshots before each
 * change.
 */
import type { RecordKey, Records, RecordTypes, Table } from "../record-store.ts";
import { ReadSnapshot } from "./read-snapshot.ts";

export class ChangedRecords {
  readonly #records: Records;
  readonly #changed = new Map<Table, Set<string>>();
  /** The open snapshots, which are notified before every change. */
  readonly #snapshots = new Set<ReadSnapshot>();

  constructor(records: Records) {
    this.#records = records;
  }

  put<T extends Table>(table: T, key: string, record: RecordTypes[T]): void {
    for (const snapshot of this.#snapshots) snapshot.changing(table, key);
    this.#records.put(table, key, record);
    this.#note(table, key);
  }

  add<T extends Table>(table: T, key: string, record: RecordTypes[T]): void {
    for (const snapshot of this.#snapshots) snapshot.changing(table, key);
    this.#records.add(table, key, record);
    this.#note(table, key);
  }

  delete(table: Table, key: string): void {
    for (const snapshot of this.#snapshots) snapshot.changing(table, key);
    this.#records.delete(table, key);
    this.#note(table, key);
  }

  /** Opens a point-in-time view of these tables, which is valid until {@link release} is called. */
  snapshot(tables: readonly Table[]): ReadSnapshot {
    const snapshot = new ReadSnapshot(this.#records, tables);
    this.#snapshots.add(snapshot);
    return snapshot;
  }

  release(snapshot: ReadSnapshot): void {
    this.#snapshots.delete(snapshot);
  }

  /** Whether this record has changed since the last `take`. */
  has(table: Table, key: string): boolean {
    return this.#changed.get(table)?.has(key) === true;
  }

  /** Number of records changed since the last `take`. */
  get count(): number {
    let count = 0;
    for (const keys of this.#changed.values()) count += keys.size;
    return count;
  }

  /** Returns the unique keys of all records changed since the last call. */
  take(): readonly RecordKey[] {
    const changed: RecordKey[] = [];
    for (const [table, keys] of this.#changed) for (const key of keys) changed.push({ table, key });
    this.#changed.clear();
    return changed;
  }

  #note(table: Table, key: string): void {
    const keys = this.#changed.get(table);
    if (keys === undefined) this.#changed.set(table, new Set([key]));
    else keys.add(key);
  }
}
