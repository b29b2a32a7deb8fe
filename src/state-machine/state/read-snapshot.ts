/**
 * A snapshot of records for reading while the state machine continues. It keeps the old value of every record that changes before it
 * is read: in memory at first, and then in storage that the host provides. Their number is limited, so a reader that is too slow
 * must start again.
 */
import type { Records, RecordTypes, Table } from "../record-store.ts";

export const SNAPSHOT_CHANGES_MAX = 50_000;
/** The limit for the old values that a snapshot keeps in memory. */
const MEMORY_CHARACTERS_MAX = 4_000_000;

/** Storage for old values that do not fit into memory. It is no part of the state. */
export interface Overflow {
  /** The number under which the text is kept; undefined if there is no room. Never throws. */
  keep(text: string): number | undefined;
  read(number: number): string;
}

interface OldValue {
  /** The place of the record in the order of its table, if the table has an order. */
  readonly position: number;
  /** The old record as JSON, or its number in the overflow; undefined if there was no record. */
  readonly value: string | number | undefined;
}

/** A record that is created in these tables comes after all that the reader wants. */
const APPENDED: ReadonlySet<Table> = new Set(["tasks", "events", "operations"]);

export function positionOf(table: Table, record: RecordTypes[Table] | undefined): number {
  if (record === undefined) return 0;
  if (table === "tasks") return (record as RecordTypes["tasks"]).sequence;
  if (table === "events") return (record as RecordTypes["events"]).seq;
  return table === "operations" ? (record as RecordTypes["operations"]).log_index : 0;
}

export class ReadSnapshot {
  /** The reader still needs the tasks with a `sequence` after the first number, up to the second. */
  readonly tasks = { after: 0, last: Number.POSITIVE_INFINITY };
  overflow: Overflow | undefined;
  /** Too much has changed, and the snapshot can no longer be read. */
  lost = false;
  readonly #records: Records;
  readonly #before = new Map<Table, Map<string, OldValue>>();
  #kept = 0;
  #characters = 0;

  /** @param tables the tables that can be read */
  constructor(records: Records, tables: readonly Table[]) {
    this.#records = records;
    for (const table of tables) this.#before.set(table, new Map());
  }

  /** Must be called before a record is created, replaced or deleted. */
  changing(table: Table, key: string): void {
    const before = this.#before.get(table);
    if (before === undefined || before.has(key) || this.lost) return;
    if (table === "tasks" || table === "inputs") {
      const sequence = this.#records.get("tasks", key)?.sequence ?? 0;
      if (sequence <= this.tasks.after || sequence > this.tasks.last) return;
    }
    const record = this.#records.get(table, key);
    if (record === undefined && APPENDED.has(table)) return;
    const value = record === undefined ? undefined : this.#keep(JSON.stringify(record));
    before.set(key, { position: positionOf(table, record), value });
    this.lost = ++this.#kept > SNAPSHOT_CHANGES_MAX || (record !== undefined && value === undefined);
    if (this.lost) for (const kept of this.#before.values()) kept.clear();
  }

  #keep(text: string): string | number | undefined {
    if (this.#characters + text.length > MEMORY_CHARACTERS_MAX) return this.overflow?.keep(text);
    this.#characters += text.length;
    return text;
  }

  get<T extends Table>(table: T, key: string): RecordTypes[T] | undefined {
    const before = this.#before.get(table);
    if (before === undefined) throw new Error(`${table} are not part of this snapshot`);
    const old = before.get(key);
    if (old === undefined) return this.#records.get(table, key);
    const text = typeof old.value === "number" ? this.overflow?.read(old.value) : old.value;
    return text === undefined ? undefined : (JSON.parse(text) as RecordTypes[T]);
  }

  /** The records that existed and have changed since. */
  *changed(table: Table): Iterable<readonly [key: string, position: number]> {
    for (const [key, { position, value }] of this.#before.get(table) ?? [])
      if (value !== undefined) yield [key, position];
  }
}
