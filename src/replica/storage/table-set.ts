/**
 * A complete set of record tables. The table names end in a generation number, so that a snapshot can be
 * downloaded into a second set while the first is in use, and then replace it.
 */
import { readChunk } from "./chunks.ts";
import { tableCreator, tableNames } from "./create-table.ts";
import { LongBodies } from "./long-bodies.ts";
import { isKnown, type StoredTable, storedTables, UnknownKind } from "./record-kinds.ts";
import { createSharing, RecordTable } from "./record-table.ts";
import { isRowKeyAfter, rowKey } from "./row-keys.ts";

export type RecordRow = readonly ["records", table: StoredTable, key: string, body: string | null];

/** A row of any table, as sent in a snapshot. A record with a null body represents a deletion. */
export type TableRow =
  | RecordRow
  | readonly ["live", number: number, body: string]
  | readonly ["arrivals", number: number, first: number, last: number, body: string];

/** A cursor into a snapshot's records, which are ordered by table and then by row key. */
export type RecordPosition = readonly [table: StoredTable | "", place: string];

export const FIRST_POSITION: RecordPosition = ["", ""];

export function positionOf([, table, key]: RecordRow): RecordPosition {
  return [table, rowKey(table, key)];
}

export function isAfter([table, place]: RecordPosition, other: RecordPosition): boolean {
  if (table === "" || table !== other[0]) return table > other[0];
  return isRowKeyAfter(table, place, other[1]);
}

/** The auxiliary tables, which don't correspond to a record kind. */
const OTHER_TABLES: ReadonlySet<string> = new Set(["live", "arrivals", "sharing", "long"]);

/**
 * Throws {@link UnknownKind} if a newer release has stored records of a kind that this one doesn't support.
 */
export function checkTables(sql: SqlStorage, generation: number): void {
  for (const name of tableNames(sql)) {
    const [, kind = "", number] = /^(\w+)_(\d+)$/.exec(name) ?? [];
    if (Number(number) !== generation || OTHER_TABLES.has(kind) || isKnown(kind)) continue;
    if (sql.exec(`SELECT 1 FROM ${name} LIMIT 1`).toArray().length > 0) throw new UnknownKind(kind);
  }
}

export function hasTables(sql: SqlStorage, generation: number): boolean {
  return tableNames(sql).includes(`live_${generation}`);
}

export class TableSet {
  readonly number: number;
  readonly live: string;
  readonly arrivals: string;
  readonly #sharing: string;
  readonly #long: LongBodies;
  readonly #sql: SqlStorage;
  readonly #tables: ReadonlyMap<StoredTable, RecordTable>;

  constructor(sql: SqlStorage, number: number) {
    this.#sql = sql;
    this.number = number;
    this.live = `live_${number}`;
    this.arrivals = `arrivals_${number}`;
    this.#sharing = `sharing_${number}`;
    const create = tableCreator(sql);
    this.#long = new LongBodies(sql, create, `long_${number}`);
    this.#tables = new Map(
      storedTables().map((table) => [
        table,
        new RecordTable(sql, create, table, `${table}_${number}`, this.#sharing, this.#long),
      ]),
    );
    createSharing(create, this.#sharing);
    create(this.live, "(number INTEGER PRIMARY KEY, body TEXT NOT NULL)");
    create(
      this.arrivals,
      "(number INTEGER PRIMARY KEY, first INTEGER NOT NULL, last INTEGER NOT NULL, body TEXT NOT NULL)",
    );
  }

  drop(): void {
    for (const table of this.#tables.values()) table.drop();
    this.#long.drop();
    for (const name of [this.#sharing, this.live, this.arrivals]) this.#sql.exec(`DROP TABLE ${name}`);
  }

  /** Writes a row to the appropriate table. Returns the number of rows written. */
  put(row: TableRow): number {
    switch (row[0]) {
      case "records": {
        const [, table, key, body] = row;
        return body === null ? this.of(table).delete(key) : this.of(table).put(key, body);
      }
      case "live":
        return this.putLive(row[1], row[2]);
      case "arrivals": {
        const [, number, first, last, body] = row;
        return this.#sql.exec(
          `INSERT OR REPLACE INTO ${this.arrivals} (number, first, last, body) VALUES (?, ?, ?, ?)`,
          number,
          first,
          last,
          body,
        ).rowsWritten;
      }
    }
  }

  /** Empties the `live` or `arrivals` table. Returns the number of rows written. */
  clearNumbered(table: "live" | "arrivals"): number {
    const long = table === "live" ? this.#long.deleteWhere((owner) => owner.startsWith(liveOwner(""))) : 0;
    return long + this.#sql.exec(`DELETE FROM ${this[table]}`).rowsWritten;
  }

  /** Writes a segment. Returns the number of rows written. */
  putLive(number: number, body: string): number {
    const { text, rows } = this.#long.split(liveOwner(number), body);
    const query = `INSERT OR REPLACE INTO ${this.live} (number, body) VALUES (?, ?)`;
    return rows + this.#sql.exec(query, number, text).rowsWritten;
  }

  /** Deletes a segment. Returns the number of rows written. */
  deleteLive(number: number): number {
    const long = this.#long.delete(liveOwner(number));
    return long + this.#sql.exec(`DELETE FROM ${this.live} WHERE number = ?`, number).rowsWritten;
  }

  liveBody(number: number): string {
    const query = `SELECT body FROM ${this.live} WHERE number = ?`;
    const row = this.#sql.exec<{ body: string }>(query, number).toArray()[0];
    if (row === undefined) throw new Error(`row ${number} of ${this.live} is missing`);
    return this.#long.join(liveOwner(number), row.body);
  }

  /** The numbers of all segments, oldest first. */
  get liveNumbers(): readonly number[] {
    const rows = this.#sql.exec<{ number: number }>(`SELECT number FROM ${this.live} ORDER BY number`);
    return Array.from(rows, ({ number }) => number);
  }

  /**
   * Reads the next chunk of records after a position, all from one table. Returns at least one unless none
   * remain.
   */
  recordsAfter(after: RecordPosition, charactersMax: number): readonly RecordRow[] {
    for (const [table, records] of this.#tables) {
      if (table < after[0]) continue;
      const first = records.first({ after: rowKeyIn(table, after) }, charactersMax);
      if (first.length > 0) return first.map(({ key, body }) => ["records", table, key, body]);
    }
    return [];
  }

  /**
   * Deletes the records after `after`, up to and including `through` or to the end. Returns the number of
   * rows written.
   */
  clearRecords(after: RecordPosition, through: RecordPosition | undefined): number {
    let rows = 0;
    for (const [table, records] of this.#tables) {
      if (table < after[0] || (through !== undefined && table > through[0])) continue;
      rows += records.clear({ after: rowKeyIn(table, after), through: through && rowKeyIn(table, through) });
    }
    return rows;
  }

  record(table: StoredTable, key: string): string | undefined {
    return this.of(table).record(key);
  }

  liveAfter(number: number, charactersMax: number): readonly TableRow[] {
    const from = `FROM ${this.live} WHERE number > ? ORDER BY number`;
    const rows = readChunk<{ number: number; body: string }>(
      this.#sql,
      { columns: "number, body", from, bindings: [number] },
      charactersMax,
    );
    return rows.map((row) => ["live", row.number, this.#long.join(liveOwner(row.number), row.body)]);
  }

  arrivalsAfter(number: number, charactersMax: number): readonly TableRow[] {
    const from = `FROM ${this.arrivals} WHERE number > ? ORDER BY number`;
    const rows = readChunk<{ number: number; first: number; last: number; body: string }>(
      this.#sql,
      { columns: "number, first, last, body", from, bindings: [number] },
      charactersMax,
    );
    return rows.map((row) => ["arrivals", row.number, row.first, row.last, row.body]);
  }

  of(table: StoredTable): RecordTable {
    const records = this.#tables.get(table);
    if (records === undefined) throw new UnknownKind(table);
    return records;
  }
}

function liveOwner(number: number | ""): string {
  return `live\n${number}`;
}

/** The row key of a position, if it is in this table. */
function rowKeyIn(table: StoredTable, place: RecordPosition): string | undefined {
  return table === place[0] ? place[1] : undefined;
}
