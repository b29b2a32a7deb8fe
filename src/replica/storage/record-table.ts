/** The table of one kind of record. Records are found by their keys and read in the order of their row keys (row-keys.ts). */
import { readChunk } from "./chunks.ts";
import type { CreateTable } from "./create-table.ts";
import { LONG, type LongBodies } from "./long-bodies.ts";
import type { StoredTable } from "./record-kinds.ts";
import { hasTextRowKeys, isRowKeyAfter, mayShareRowKeys, rowKey } from "./row-keys.ts";

export interface StoredRecord extends Record<string, string> {
  readonly key: string;
  readonly body: string;
}

/** Row keys after `after`, up to and including `through`; without both, all. */
export interface RowKeyRange {
  readonly after?: string | undefined;
  readonly through?: string | undefined;
}

/** The platform binds at most a hundred values in one statement. */
const RECORDS_AT_ONCE = 33;
/**
 * The key of a row that several records share. Its body lists their keys. Their bodies are in a table of their own, so that no
 * row grows with their number.
 */
const SHARED = "";
/** The key column is null where the row key is the key of the record. */
const KEY = "coalesce(key, CAST(place AS TEXT)) AS key";
const COLUMNS = `${KEY}, body`;

/** Creates the table for the bodies of records that share rows, of several {@link RecordTable}. */
export function createSharing(create: CreateTable, name: string): void {
  create(name, "(place TEXT PRIMARY KEY, body TEXT NOT NULL) WITHOUT ROWID");
}

export class RecordTable {
  readonly #sql: SqlStorage;
  readonly #table: StoredTable;
  readonly #name: string;
  readonly #sharing: string;
  readonly #long: LongBodies;
  readonly #insert: string;
  readonly #insertMany: string;
  readonly #insertNew: string;
  readonly #replaceChanged: string;

  /** @param sharing name of the table that {@link createSharing} creates */
  constructor(
    sql: SqlStorage,
    create: CreateTable,
    table: StoredTable,
    name: string,
    sharing: string,
    long: LongBodies,
  ) {
    this.#sql = sql;
    this.#long = long;
    this.#table = table;
    this.#name = name;
    this.#sharing = sharing;
    // A row of another key stays as it is, and is not counted as written.
    const insert = (rows: string, replaced = "key IS excluded.key") =>
      `INSERT INTO ${name} (place, key, body) VALUES ${rows} ON CONFLICT (place) DO UPDATE SET body = excluded.body WHERE ${replaced}`;
    const many = Array(RECORDS_AT_ONCE).fill("(?, ?, ?)").join(", ");
    this.#insert = insert("(?, ?, ?)");
    this.#insertMany = insert(many);
    this.#insertNew = `INSERT OR IGNORE INTO ${name} (place, key, body) VALUES ${many}`;
    this.#replaceChanged = insert(many, "body IS NOT excluded.body");
    const [type, without] = hasTextRowKeys(table) ? ["TEXT", " WITHOUT ROWID"] : ["INTEGER", ""];
    create(name, `(place ${type} PRIMARY KEY, key TEXT, body TEXT NOT NULL)${without}`);
  }

  drop(): void {
    this.#sql.exec(`DROP TABLE ${this.#name}`);
  }

  record(key: string): string | undefined {
    const row = this.#row(rowKey(this.#table, key));
    const record = row && this.#recordsIn([row]).find((one) => one.key === key);
    return record && this.#long.join(this.#ownerOf(key), record.body);
  }

  /** Those of these records that exist, and perhaps others that share their rows. */
  recordsOf(keys: readonly string[]): readonly StoredRecord[] {
    return this.#whole(this.#recordsIn(this.#rowsOf(keys, COLUMNS)));
  }

  /** Reads the bodies of these records in bounded memory: null stands for one of more than `bytesMax`, which {@link record} reads. */
  shortBodies(keys: readonly string[], bytesMax: number): ReadonlyMap<string, string | null> {
    if (keys.length === 0) return new Map();
    const body = `CASE WHEN key = '${SHARED}' OR octet_length(body) <= ${bytesMax} THEN body ELSE '${LONG}' END`;
    const records = this.#recordsIn(this.#rowsOf(keys, `${KEY}, ${body} AS body`));
    return new Map(records.map(({ key, body }) => [key, body === LONG ? null : body]));
  }

  #rowsOf(keys: readonly string[], columns: string): readonly StoredRecord[] {
    const places = keys.map((key) => rowKey(this.#table, key));
    const list = hasTextRowKeys(this.#table) ? JSON.stringify(places) : `[${places.join(",")}]`;
    const query = `SELECT ${columns} FROM ${this.#name} WHERE place IN (SELECT value FROM json_each(?))`;
    return this.#sql.exec<StoredRecord>(query, list).toArray();
  }

  /** The first records in the order of their row keys: as many as fit, but at least one if there is any. */
  first(range: RowKeyRange, charactersMax: number): readonly StoredRecord[] {
    const { where, bindings } = conditions(range);
    const from = `FROM ${this.#name} WHERE ${where} ORDER BY place`;
    return this.#whole(
      this.#recordsIn(readChunk(this.#sql, { columns: COLUMNS, from, bindings }, charactersMax)),
    );
  }

  /** Works only for a table whose row keys are texts. */
  keysAfter(after: string, limit: number): readonly string[] {
    const query = `SELECT place FROM ${this.#name} WHERE place > ? ORDER BY place LIMIT ?`;
    return Array.from(this.#sql.exec<{ place: string }>(query, after, limit), ({ place }) => place);
  }

  /** The highest row key; "" if the table is empty. */
  get lastRowKey(): string {
    const query = `SELECT CAST(max(place) AS TEXT) AS place FROM ${this.#name}`;
    return this.#sql.exec<{ place: string | null }>(query).toArray()[0]?.place ?? "";
  }

  /** Returns the number of rows written. */
  put(key: string, body: string): number {
    const { text, rows } = this.#long.split(this.#ownerOf(key), body);
    return rows + this.#put(key, text);
  }

  #put(key: string, text: string): number {
    const place = rowKey(this.#table, key);
    const { rowsWritten } = this.#sql.exec(this.#insert, place, this.#keyColumn(key), text);
    return rowsWritten > 0 ? rowsWritten : this.#putBeside(place, { key, body: text });
  }

  /** Returns the number of rows written. */
  putAll(records: readonly (readonly [key: string, body: string])[]): number {
    let rows = 0;
    const whole = records.length - (records.length % RECORDS_AT_ONCE);
    for (let at = 0; at < whole; at += RECORDS_AT_ONCE) {
      const together = records.slice(at, at + RECORDS_AT_ONCE);
      const texts = together.map(([key, body]) => {
        const split = this.#long.split(this.#ownerOf(key), body);
        rows += split.rows;
        return [key, split.text] as const;
      });
      const values = texts.flatMap(([key, text]) => [rowKey(this.#table, key), this.#keyColumn(key), text]);
      if (hasTextRowKeys(this.#table)) {
        rows += this.#putAnywhere(values, together.length);
        continue;
      }
      const { rowsWritten } = this.#sql.exec(this.#insertMany, ...values);
      rows += rowsWritten;
      // Fewer rows were written than records, so some of the records share rows.
      if (rowsWritten < together.length) for (const [key, text] of texts) rows += this.#put(key, text);
    }
    for (const [key, body] of records.slice(whole)) rows += this.put(key, body);
    return rows;
  }

  /**
   * Inserts rows with text keys. These lie anywhere in the table, so each row changes another page. SQLite saves these pages
   * first if it may have to undo half a statement. It never has to with `OR IGNORE`, which takes a third less time, and most
   * rows are new. Returns the rows written.
   */
  #putAnywhere(values: readonly (string | null)[], count: number): number {
    const { rowsWritten } = this.#sql.exec(this.#insertNew, ...values);
    if (rowsWritten === count) return rowsWritten;
    return rowsWritten + this.#sql.exec(this.#replaceChanged, ...values).rowsWritten;
  }

  /** Returns the number of rows written. */
  delete(key: string): number {
    const long = this.#long.delete(this.#ownerOf(key));
    const place = rowKey(this.#table, key);
    const rowsWritten = long + this.#deleteRow(place, this.#keyColumn(key));
    if (rowsWritten > long || !mayShareRowKeys(this.#table)) return rowsWritten;
    const row = this.#row(place);
    const keys = row?.key === SHARED ? keysIn(row) : [];
    if (!keys.includes(key)) return rowsWritten;
    const query = `DELETE FROM ${this.#sharing} WHERE place = ?`;
    const others = keys.filter((one) => one !== key);
    return rowsWritten + this.#sql.exec(query, this.#ownerOf(key)).rowsWritten + this.#list(place, others);
  }

  /** Returns the number of rows written. */
  clear(range: RowKeyRange): number {
    const { where, bindings } = conditions(range);
    let rows = this.#long.deleteWhere((owner) => this.#isOwnerIn(range, owner));
    if (mayShareRowKeys(this.#table)) {
      const sharers = `SELECT ? || char(10) || value FROM ${this.#name}, json_each(${this.#name}.body) WHERE ${this.#name}.key = ? AND ${where}`;
      const query = `DELETE FROM ${this.#sharing} WHERE place IN (${sharers})`;
      rows += this.#sql.exec(query, this.#table, SHARED, ...bindings).rowsWritten;
    }
    return rows + this.#sql.exec(`DELETE FROM ${this.#name} WHERE ${where}`, ...bindings).rowsWritten;
  }

  #row(place: string): StoredRecord | undefined {
    const query = `SELECT ${COLUMNS} FROM ${this.#name} WHERE place = ?`;
    return this.#sql.exec<StoredRecord>(query, place).toArray()[0];
  }

  #deleteRow(place: string, key: string | null): number {
    return this.#sql.exec(`DELETE FROM ${this.#name} WHERE place = ? AND key IS ?`, place, key).rowsWritten;
  }

  #keyColumn(key: string): string | null {
    return mayShareRowKeys(this.#table) ? key : null;
  }

  #recordsIn(rows: readonly StoredRecord[]): readonly StoredRecord[] {
    if (!mayShareRowKeys(this.#table)) return rows;
    return rows.flatMap((row) => (row.key === SHARED ? this.#sharers(row) : [row]));
  }

  #sharers(row: StoredRecord): readonly StoredRecord[] {
    const query = `SELECT body FROM ${this.#sharing} WHERE place = ?`;
    return keysIn(row).map((key) => {
      const sharer = this.#sql.exec<{ body: string }>(query, this.#ownerOf(key)).toArray()[0];
      if (sharer === undefined) throw new Error(`${key} is listed in ${this.#name}, but is missing`);
      return { key, body: sharer.body };
    });
  }

  /** Stores a record whose row key other records have too. */
  #putBeside(place: string, record: StoredRecord): number {
    const row = this.#row(place);
    if (row === undefined) throw new Error(`nothing is at ${place} of ${this.#name}`);
    const alone = row.key !== SHARED;
    const keys = alone ? [row.key] : keysIn(row);
    if (keys.includes(record.key)) return this.#putSharer(record);
    const moved = alone ? this.#putSharer(row) : 0;
    return moved + this.#putSharer(record) + this.#list(place, [...keys, record.key]);
  }

  #putSharer({ key, body }: StoredRecord): number {
    const query = `INSERT OR REPLACE INTO ${this.#sharing} (place, body) VALUES (?, ?)`;
    return this.#sql.exec(query, this.#ownerOf(key), body).rowsWritten;
  }

  /** Stores which records share the row. */
  #list(place: string, keys: readonly string[]): number {
    if (keys.length === 0) return this.#deleteRow(place, SHARED);
    const query = `UPDATE ${this.#name} SET key = ?, body = ? WHERE place = ?`;
    return this.#sql.exec(query, SHARED, JSON.stringify(keys), place).rowsWritten;
  }

  /** The name of a record in tables that hold bodies of several kinds. */
  #ownerOf(key: string): string {
    return `${this.#table}\n${key}`;
  }

  #isOwnerIn({ after, through }: RowKeyRange, owner: string): boolean {
    const prefix = this.#ownerOf("");
    if (!owner.startsWith(prefix)) return false;
    const place = rowKey(this.#table, owner.slice(prefix.length));
    if (after !== undefined && !isRowKeyAfter(this.#table, place, after)) return false;
    return through === undefined || !isRowKeyAfter(this.#table, place, through);
  }

  #whole(records: readonly StoredRecord[]): readonly StoredRecord[] {
    return records.map((record) =>
      record.body === LONG ? { ...record, body: this.#long.join(this.#ownerOf(record.key), LONG) } : record,
    );
  }
}

function keysIn({ body }: StoredRecord): readonly string[] {
  return JSON.parse(body) as readonly string[];
}

function conditions({ after, through }: RowKeyRange): {
  readonly where: string;
  readonly bindings: readonly string[];
} {
  const bounds = [
    ...(after === undefined ? [] : [["place > ?", after] as const]),
    ...(through === undefined ? [] : [["place <= ?", through] as const]),
  ];
  const where = bounds.map(([condition]) => condition).join(" AND ") || "TRUE";
  return { where, bindings: bounds.map(([, place]) => place) };
}
