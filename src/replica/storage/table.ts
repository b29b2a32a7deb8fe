/**
 * Reads and writes the rows of one table. It adds checksums to every row that it writes, and verifies every
 * row that it returns (see checksum.ts), so damaged data never reaches the layers above.
 *
 * A row consists of a `body` and a "head", which is all its other columns.
 */
import { ROW_BYTES_MAX } from "../limits.ts";
import { bodyChecksum, headChecksum, type Value } from "./checksum.ts";
import { Damage } from "./damage.ts";
import { type Binding, CHECKSUM_COLUMNS, type Database } from "./database.ts";
import { type Layout, layoutOf, quoted } from "./schema.ts";

export type Row<Head> = Head & { readonly body: string };
type StoredRow = Record<string, Value>;

/** The platform's limit on the parameters of one statement. */
const PARAMETERS_MAX = 100;
/** A chunk has at most this many rows. */
const CHUNK_ROWS_MAX = 1_000;
const CHUNK_ROWS_FIRST = 8;

/**
 * What an insert does if the primary key exists: replace the row, keep it, or update its body if a condition
 * holds.
 */
export type OnConflict = "replace" | "ignore" | { readonly updateIf: string };

export class Table<Head extends object> {
  readonly name: string;
  readonly layout: Layout;
  /** The columns of the primary key. */
  readonly key: readonly string[];
  /** An `ORDER BY` clause for the primary key. */
  readonly inKeyOrder: string;
  readonly #database: Database;
  readonly #columns: readonly string[];
  readonly #selectedHead: string;

  constructor(database: Database, name: string) {
    const layout = layoutOf(name);
    if (layout === undefined) throw new Error(`the table ${name} has no layout`);
    this.name = name;
    this.layout = layout;
    this.#database = database;
    this.#columns = Object.keys(layout.head);
    this.key = this.#columns.slice(0, layout.keyColumns);
    // Qualify the names, or SQLite would sort a wide key by its text.
    this.inKeyOrder = `ORDER BY ${this.key.map((column) => `${name}.${column}`).join(", ")}`;
    this.#selectedHead = this.#columns
      .map((column, at) => (at === 0 && layout.hasWideKey ? `CAST(${column} AS TEXT) AS ${column}` : column))
      .join(", ");
  }

  /**
   * Creates the table unless it exists.
   *
   * @param existing The database's tables. They usually all exist, and listing them once is faster than
   *   running a statement for each.
   */
  create(existing: readonly string[] = []): this {
    if (existing.includes(this.name)) return this;
    const columns = [
      ...Object.entries(this.layout.head).map(([column, type]) => `${column} ${type}`),
      "body TEXT NOT NULL",
      ...this.#checksumColumns.map((column) => `${column} INTEGER`),
    ];
    this.#database.write(`CREATE TABLE IF NOT EXISTS ${this.name} (${columns.join(", ")}${this.layout.end}`);
    return this;
  }

  /** Reads rows without their bodies. `clauses` is the SQL after the table's name. */
  heads(clauses: string, ...bindings: readonly Binding[]): readonly Head[] {
    const rows = this.#select([], clauses, bindings);
    for (const row of rows) this.#verify(row, false);
    return rows as Head[];
  }

  rows(clauses: string, ...bindings: readonly Binding[]): readonly Row<Head>[] {
    const rows = this.#select(["body"], clauses, bindings);
    for (const row of rows) this.#verify(row, true);
    return rows as Row<Head>[];
  }

  /** Like {@link rows}, but reads only the bodies for which the SQL `condition` holds. The others are null. */
  rowsWithBodyIf(
    condition: string,
    clauses: string,
    ...bindings: readonly Binding[]
  ): readonly (Head & { readonly body: string | null })[] {
    const rows = this.#select([`CASE WHEN ${condition} THEN body END AS body`], clauses, bindings);
    for (const row of rows) this.#verify(row, row.body !== null);
    return rows as (Head & { readonly body: string | null })[];
  }

  /** Reads rows in key order: as many as fit in `charactersMax`, but always at least one. */
  chunk(where: string, bindings: readonly Binding[], charactersMax: number): readonly Row<Head>[] {
    const count = this.countFitting(where, bindings, charactersMax);
    return this.rows(`WHERE ${where} ${this.inKeyOrder} LIMIT ${count}`, ...bindings);
  }

  /**
   * Counts the rows of a {@link chunk}. We query their sizes first instead of abandoning a cursor partway,
   * because an open cursor locks its table and prevents us from dropping it.
   */
  countFitting(where: string, bindings: readonly Binding[], charactersMax: number): number {
    const from = `FROM ${this.name} WHERE ${where} ${this.inKeyOrder}`;
    // SQLite has to read an entire string to get its length, so raise the limit gradually to avoid measuring
    // many more rows than fit.
    for (let limit = CHUNK_ROWS_FIRST; ; limit = Math.min(5 * limit, CHUNK_ROWS_MAX)) {
      const query = `SELECT iif(body = '', ${ROW_BYTES_MAX}, length(body)) AS size ${from} LIMIT ${limit}`;
      const sizes = this.#database.read<{ size: number }>(query, bindings);
      let characters = 0;
      const beyond = sizes.findIndex(({ size }, at) => {
        characters += size;
        return at > 0 && characters > charactersMax;
      });
      if (beyond >= 0) return beyond;
      if (sizes.length < limit || limit === CHUNK_ROWS_MAX) return sizes.length;
    }
  }

  /** The number of rows that fit in one {@link insert}. */
  get batchSize(): number {
    return Math.floor(PARAMETERS_MAX / (this.#columns.length + 1 + this.#checksumColumns.length));
  }

  /** Inserts or replaces a row. Returns the number of rows written. */
  put(row: Row<Head>): number {
    return this.insert([row], "replace");
  }

  /** Inserts up to {@link batchSize} rows with one statement. Returns the number of rows written. */
  insert(rows: readonly Row<Head>[], onConflict: OnConflict): number {
    const contents = ["body", ...this.#checksumColumns];
    const values: Value[] = [];
    for (const row of rows) {
      const head = this.#headOf(row as StoredRow);
      values.push(...head, row.body);
      if (contents.length > 1) values.push(...this.checksumsOf(row));
    }
    const columns = [...this.#columns, ...contents];
    const tuple = `(${"?, ".repeat(columns.length - 1)}?)`;
    const into = `INTO ${this.name} (${columns.join(", ")}) VALUES ${`${tuple}, `.repeat(rows.length - 1)}${tuple}`;
    if (typeof onConflict === "string")
      return this.#database.write(`INSERT OR ${onConflict.toUpperCase()} ${into}`, values);
    const changes = contents.map((column) => `${column} = excluded.${column}`).join(", ");
    const update = `ON CONFLICT (${this.key.join(", ")}) DO UPDATE SET ${changes} WHERE ${onConflict.updateIf}`;
    return this.#database.write(`INSERT ${into} ${update}`, values);
  }

  /** Deletes the matching rows, or all rows by default. Returns the number of rows written. */
  delete(where?: string, ...bindings: readonly Binding[]): number {
    return this.#database.write(`DELETE FROM ${this.name}${where ? ` WHERE ${where}` : ""}`, bindings);
  }

  checksumsOf(row: Row<Head>): readonly [head: number, body: number] {
    const head = headChecksum(this.name, this.#headOf(row as StoredRow));
    return [head, bodyChecksum(head, row.body)];
  }

  get #checksumColumns(): readonly string[] {
    return this.#database.checksums === "none" ? [] : CHECKSUM_COLUMNS;
  }

  #headOf(row: StoredRow): Value[] {
    return this.#columns.map((column) => row[column] ?? null);
  }

  #select(others: readonly string[], clauses: string, bindings: readonly Binding[]): StoredRow[] {
    const columns = [this.#selectedHead, ...others, ...this.#checksumColumns].join(", ");
    return this.#database.read(`SELECT ${columns} FROM ${this.name} ${clauses}`, bindings);
  }

  #verify(row: StoredRow, hasBody: boolean): void {
    const { checksums } = this.#database;
    if (checksums === "none") return;
    const { head_checksum, body_checksum, body } = row;
    if (checksums === "some" && head_checksum === null && body_checksum === null) return;
    const values = this.#headOf(row);
    const head = headChecksum(this.name, values);
    // Damage can also change a value's type, so the body isn't necessarily a string.
    const isBodyIntact = !hasBody || (typeof body === "string" && bodyChecksum(head, body) === body_checksum);
    if (head === head_checksum && isBodyIntact) return;
    const message = `wrong checksum for ${this.layout.describe(row)} (table ${this.name})`;
    const address =
      head === head_checksum ? { table: this.name, key: values.slice(0, this.key.length) } : undefined;
    // The keys in `content` are hashes of private inputs, which could confirm a guess.
    const key = this.name.startsWith("content_") ? undefined : quoted(row.key || values[0]);
    this.#database.mismatch(new Damage(this.layout.part, message, address, key), body);
  }
}
