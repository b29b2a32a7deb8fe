/**
 * The SQLite table for one kind of record. It supports lookups by key, and scans in row key order (see
 * row-keys.ts).
 */
import { readChunk } from "./chunks.ts";
import type { CreateTable } from "./create-table.ts";
import { LONG, type LongBodies } from "./long-bodies.ts";
import type { StoredTable } from "./record-kinds.ts";
import { hasTextRowKeys, isRowKeyAfter, mayShareRowKeys, rowKey } from "./row-keys.ts";

export interface StoredRecord extends Record<string, string> {
  readonly key: string;
  readonly body: string;
}

/** The row keys in `(after, through]`. An omitted bound leaves that end of the range open. */
export interface RowKeyRange {
  readonly after?: string | undefined;
  readonly through?: string | undefined;
}

/**
 * The number of records per INSERT. Each needs three parameters, and the platform allows 100 per statement.
 */
const INSERT_BATCH_SIZE = 33;
/**
 * The `key` that marks a row key collision. Such a row's body lists the keys of the colliding records. Their
 * bodies are stored in a separate table, so that the row stays small.
 */
const SHARED = "";
/** Selects a record's key. The `key` column is null if it would be the same as the row key. */
const KEY = "coalesce(key, CAST(place AS TEXT)) AS key";
const COLUMNS = `${KEY}, body`;

/**
 * Creates the table that holds the bodies of records with colliding row keys. It is shared by all {@link
 * RecordTable}s in a set.
 */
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

  /** @param sharing The name of the table created by {@link createSharing}. */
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
    // If the row belongs to a different key, this writes nothing, which is how we detect a collision.
    const insert = (rows: string, replaced = "key IS excluded.key") =>
      `INSERT INTO ${name} (place, key, body) VALUES ${rows} ON CONFLICT (place) DO UPDATE SET body = excluded.body WHERE ${replaced}`;
    const many = Array(INSERT_BATCH_SIZE).fill("(?, ?, ?)").join(", ");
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

  /**
   * Reads the records with these keys. The result may also include records whose row keys collide with them.
   */
  recordsOf(keys: readonly string[]): readonly StoredRecord[] {
    return this.#withFullBodies(this.#recordsIn(this.#rowsOf(keys, COLUMNS)));
  }

  /**
   * Reads several bodies using bounded memory. Any body larger than `bytesMax` is returned as null, and can
   * be read with {@link record}.
   */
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

  /**
   * Reads records from the start of a range, up to `charactersMax`. Returns at least one unless the range is
   * empty.
   */
  first(range: RowKeyRange, charactersMax: number): readonly StoredRecord[] {
    const { where, bindings } = conditions(range);
    const from = `FROM ${this.#name} WHERE ${where} ORDER BY place`;
    return this.#withFullBodies(
      this.#recordsIn(readChunk(this.#sql, { columns: COLUMNS, from, bindings }, charactersMax)),
    );
  }

  /** Lists up to `limit` keys after `after`. Works only for tables with text row keys. */
  keysAfter(after: string, limit: number): readonly string[] {
    const query = `SELECT place FROM ${this.#name} WHERE place > ? ORDER BY place LIMIT ?`;
    return Array.from(this.#sql.exec<{ place: string }>(query, after, limit), ({ place }) => place);
  }

  /** The highest row key; "" if the table is empty. */
  get lastRowKey(): string {
    const query = `SELECT CAST(max(place) AS TEXT) AS place FROM ${this.#name}`;
    return this.#sql.exec<{ place: string | null }>(query).toArray()[0]?.place ?? "";
  }

  /** Inserts or replaces a record. Returns the number of rows written. */
  put(key: string, body: string): number {
    const { text, rows } = this.#long.split(this.#ownerOf(key), body);
    return rows + this.#put(key, text);
  }

  #put(key: string, text: string): number {
    const place = rowKey(this.#table, key);
    const { rowsWritten } = this.#sql.exec(this.#insert, place, this.#keyColumn(key), text);
    return rowsWritten > 0 ? rowsWritten : this.#putColliding(place, { key, body: text });
  }

  /** Inserts or replaces records in batches. Returns the number of rows written. */
  putAll(records: readonly (readonly [key: string, body: string])[]): number {
    let rows = 0;
    const batchedCount = records.length - (records.length % INSERT_BATCH_SIZE);
    for (let at = 0; at < batchedCount; at += INSERT_BATCH_SIZE) {
      const batch = records.slice(at, at + INSERT_BATCH_SIZE);
      const texts = batch.map(([key, body]) => {
        const split = this.#long.split(this.#ownerOf(key), body);
        rows += split.rows;
        return [key, split.text] as const;
      });
      const values = texts.flatMap(([key, text]) => [rowKey(this.#table, key), this.#keyColumn(key), text]);
      if (hasTextRowKeys(this.#table)) {
        rows += this.#putScattered(values, batch.length);
        continue;
      }
      const { rowsWritten } = this.#sql.exec(this.#insertMany, ...values);
      rows += rowsWritten;
      // Some records weren't written because their row keys collide, so retry the batch one record at a time.
      if (rowsWritten < batch.length) for (const [key, text] of texts) rows += this.#put(key, text);
    }
    for (const [key, body] of records.slice(batchedCount)) rows += this.put(key, body);
    return rows;
  }

  /**
   * Inserts or replaces a batch of rows with text keys. Returns the number of rows written.
   *
   * These keys are scattered, so each row touches a different page, and SQLite journals every page if it
   * might have to roll back part of a statement. `OR IGNORE` avoids that and takes a third less time. Most
   * rows are new, so we try it first.
   */
  #putScattered(values: readonly (string | null)[], count: number): number {
    const { rowsWritten } = this.#sql.exec(this.#insertNew, ...values);
    if (rowsWritten === count) return rowsWritten;
    return rowsWritten + this.#sql.exec(this.#replaceChanged, ...values).rowsWritten;
  }

  /** Deletes a record. Returns the number of rows written. */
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

  /** Deletes all records in a range. Returns the number of rows written. */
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

  /** Stores a record whose row key collides with another record's. */
  #putColliding(place: string, record: StoredRecord): number {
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

  /** Updates the list of colliding keys in a shared row, or deletes the row if the list is empty. */
  #list(place: string, keys: readonly string[]): number {
    if (keys.length === 0) return this.#deleteRow(place, SHARED);
    const query = `UPDATE ${this.#name} SET key = ?, body = ? WHERE place = ?`;
    return this.#sql.exec(query, SHARED, JSON.stringify(keys), place).rowsWritten;
  }

  /** Prefixes a key with its record kind, for the auxiliary tables that all kinds share. */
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

  #withFullBodies(records: readonly StoredRecord[]): readonly StoredRecord[] {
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
