/**
 * The replica's SQLite connection. All statements run through it, so that {@link StorageErrors} sees every
 * error. Rows are read and written through table.ts, which adds and verifies their checksums.
 */
import type { Value } from "./checksum.ts";
import { Damage } from "./damage.ts";
import { StorageErrors } from "./storage-errors.ts";

export const CHECKSUM_COLUMNS = ["head_checksum", "body_checksum"] as const;

/**
 * Which rows have checksums. Tables gain their checksum columns when the upgrade to state machine version 15
 * is finalized. Only `some` rows have checksums until add-checksums.ts has visited all of them.
 */
export type Checksums = "none" | "some" | "all";

export interface DatabaseOptions {
  readonly errors?: StorageErrors;
  /**
   * If set, a row with a wrong checksum is passed to this function and then used anyway (see
   * `IGNORE_CHECKSUMS`).
   */
  readonly ignoreDamage?: ((damage: Damage, body: unknown) => void) | undefined;
}

export class Database {
  readonly errors: StorageErrors;
  checksums: Checksums;
  isReadOnly = false;
  /** How many times {@link mismatch} has ignored damage. */
  ignored = 0;
  readonly #storage: DurableObjectStorage;
  readonly #sql: SqlStorage;
  readonly #ignoreDamage: DatabaseOptions["ignoreDamage"];

  constructor(storage: DurableObjectStorage, { errors, ignoreDamage }: DatabaseOptions = {}) {
    this.#storage = storage;
    this.#sql = storage.sql;
    this.errors = errors ?? new StorageErrors();
    this.#ignoreDamage = ignoreDamage;
    const query = "SELECT 1 FROM sqlite_master WHERE name = 'state' AND instr(sql, '_checksum')";
    this.checksums = this.read(query).length > 0 ? "all" : "none";
  }

  read<Row>(query: string, bindings: readonly Value[] = []): Row[] {
    try {
      return this.#sql.exec(query, ...bindings).toArray() as Row[];
    } catch (error) {
      return this.errors.raise(Damage.from(error));
    }
  }

  /** Returns the number of rows written. */
  write(query: string, bindings: readonly Value[] = []): number {
    try {
      if (this.isReadOnly) throw new Error("the storage is not open");
      return this.#sql.exec(query, ...bindings).rowsWritten;
    } catch (error) {
      return this.errors.raise(Damage.from(error), { isWrite: true });
    }
  }

  transaction<Result>(work: () => Result): Result {
    return this.#storage.transactionSync(work);
  }

  get bytes(): number {
    try {
      return this.#sql.databaseSize;
    } catch (error) {
      return this.errors.raise(Damage.from(error));
    }
  }

  /** The names of all tables in alphabetical order, including the platform's own. */
  get tableNames(): readonly string[] {
    const tables = this.read<{ name: string }>("SELECT name FROM sqlite_master WHERE type = 'table'");
    return tables.map(({ name }) => name).sort();
  }

  /** Handles a wrong checksum, position or total. It throws, unless the operator has chosen to ignore checksums. */
  mismatch(damage: Damage, body: unknown): void {
    if (this.#ignoreDamage === undefined) this.errors.raise(damage);
    this.ignored++;
    this.#ignoreDamage?.(damage, body);
  }
}
