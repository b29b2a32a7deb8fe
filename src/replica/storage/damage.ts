/** The error for data that isn't what this replica wrote. */
import type { DamagedPart } from "../../protocol/rpc.ts";
import type { Value } from "./checksum.ts";

/** Identifies a row by its table and primary key. */
export interface RowAddress {
  readonly table: string;
  readonly key: readonly Value[];
}

/** Matches SQLite's errors for a malformed database, as workerd and Node word them. */
const CORRUPTION = /SQLITE_(CORRUPT|NOTADB)|^database disk image is malformed$|^file is not a database$/;

/**
 * A wrong checksum or total, a row that is out of place or contradicts the index of operations, or SQLite's own
 * report of corruption. No other error counts as damage.
 */
export class Damage extends Error {
  override readonly name = "Damage";
  readonly part: DamagedPart;
  /** The damaged row. It is known only if the damage is limited to the row's body. */
  readonly row: RowAddress | undefined;
  /** The table whose rows differ from its totals. */
  readonly table: string | undefined;
  /** The row's key as it was read, for the log only. */
  readonly key: string | undefined;

  constructor(
    part: DamagedPart,
    message: string,
    where: Partial<Pick<Damage, "row" | "table" | "key">> = {},
  ) {
    super(message);
    this.part = part;
    this.row = where.row;
    this.table = where.table;
    this.key = where.key;
  }

  /** Describes the damage for the log, where it may identify the record. */
  get logged(): string {
    return this.key === undefined ? this.message : `${this.message}, with the key ${this.key}`;
  }

  /** Converts an error from SQLite to {@link Damage} if it reports corruption, and returns others unchanged. */
  static from(error: unknown): unknown {
    if (!(error instanceof Error) || !CORRUPTION.test(error.message)) return error;
    return new Damage("database", `SQLite reports: ${error.message}`);
  }
}

/** Whether an error is damage that a copy of another replica's tables would repair. */
export function isRecordDamage(error: unknown): error is Damage {
  return error instanceof Damage && error.part === "records";
}
