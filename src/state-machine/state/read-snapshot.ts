/**
 * A snapshot of records for reading while the state machine continues. It keeps the old value of every record that changes. Their
 * number is limited, so a reader that is too slow must start again.
 */
import type { Records, RecordTypes, Table } from "../record-store.ts";
import { statementBytes } from "./statement-bytes.ts";

export const SNAPSHOT_CHANGES_MAX = 50_000;
/** Of the large inputs and statements among them. */
const LARGE_BYTES_MAX = 16_000_000;

export class ReadSnapshot {
  /** The reader is done with the tasks up to this `sequence`. These are the oldest, so provers erase their inputs first. */
  tasks_read = 0;
  readonly #records: Records;
  readonly #before = new Map<Table, Map<string, unknown>>();
  #kept = 0;
  #large_bytes = 0;

  /** @param tables the tables that can be read */
  constructor(records: Records, tables: readonly Table[]) {
    this.#records = records;
    for (const table of tables) this.#before.set(table, new Map());
  }

  /** Too many records have changed, and the snapshot can no longer be read. */
  get lost(): boolean {
    return this.#kept > SNAPSHOT_CHANGES_MAX || this.#large_bytes > LARGE_BYTES_MAX;
  }

  /** Must be called before a record is created, replaced or deleted. */
  changing(table: Table, key: string): void {
    const before = this.#before.get(table);
    if (before === undefined || before.has(key) || this.lost) return;
    const task = table === "tasks" || table === "inputs" ? this.#records.get("tasks", key) : undefined;
    if (task !== undefined && task.sequence <= this.tasks_read) return;
    before.set(key, table === "tasks" ? task : this.#records.get(table, key));
    this.#kept++;
    if (task !== undefined)
      this.#large_bytes += table === "tasks" ? statementBytes(task) : (task.input_bytes ?? 0);
    if (this.lost) for (const kept of this.#before.values()) kept.clear();
  }

  get<T extends Table>(table: T, key: string): RecordTypes[T] | undefined {
    const before = this.#before.get(table);
    if (before === undefined) throw new Error(`${table} are not part of this snapshot`);
    return before.has(key) ? (before.get(key) as RecordTypes[T] | undefined) : this.#records.get(table, key);
  }

  /** The old values of the records that have changed since. */
  *changed<T extends Table>(table: T): Iterable<readonly [key: string, record: RecordTypes[T]]> {
    for (const [key, record] of this.#before.get(table) ?? [])
      if (record !== undefined) yield [key, record as RecordTypes[T]];
  }
}
