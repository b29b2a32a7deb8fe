/**
 * Bodies of records that are larger than a row may be. They are stored in parts in a table of their own, and the record's row
 * has an empty body. All bounds on the size of a record are far below that of a row, so this is a safety net for a missing
 * bound: a write that fails for its size would fail on every replica and at every start.
 */

import { utf8Length } from "../../proofs/utf8.ts";
import { ROW_BYTES_MAX } from "../limits.ts";
import type { CreateTable } from "./create-table.ts";

/** A UTF-16 unit takes at most 3 bytes. */
const PART_CHARACTERS = Math.floor(ROW_BYTES_MAX / 3);
/** The body in the row of a record whose body is stored in parts. No JSON text is empty. */
export const LONG = "";

export interface SplitBody {
  /** The text that is stored in the record's own row. */
  readonly text: string;
  /** Rows written here. */
  readonly rows: number;
}

export class LongBodies {
  readonly #sql: SqlStorage;
  readonly #name: string;
  /** Records with parts here. Usually there are none, and a write needs no query. */
  readonly #owners = new Set<string>();

  constructor(sql: SqlStorage, create: CreateTable, name: string) {
    this.#sql = sql;
    this.#name = name;
    create(
      name,
      "(owner TEXT NOT NULL, part INTEGER NOT NULL, body TEXT NOT NULL, PRIMARY KEY (owner, part)) WITHOUT ROWID",
    );
    for (const { owner } of sql.exec<{ owner: string }>(`SELECT DISTINCT owner FROM ${name}`))
      this.#owners.add(owner);
  }

  drop(): void {
    this.#sql.exec(`DROP TABLE ${this.#name}`);
  }

  split(owner: string, body: string): SplitBody {
    const deleted = this.delete(owner);
    if (fitsRow(body)) return { text: body, rows: deleted };
    let parts = 0;
    const query = `INSERT INTO ${this.#name} (owner, part, body) VALUES (?, ?, ?)`;
    for (const part of partsOf(body)) this.#sql.exec(query, owner, parts++, part);
    this.#owners.add(owner);
    return { text: LONG, rows: deleted + parts };
  }

  /** @param text the body in the row of the record */
  join(owner: string, text: string): string {
    if (text !== LONG) return text;
    const query = `SELECT body FROM ${this.#name} WHERE owner = ? ORDER BY part`;
    const parts = this.#sql.exec<{ body: string }>(query, owner).toArray();
    if (parts.length === 0) throw new Error(`the body of ${owner} is missing in ${this.#name}`);
    return parts.map(({ body }) => body).join("");
  }

  /** Returns the number of rows written. */
  delete(owner: string): number {
    if (!this.#owners.delete(owner)) return 0;
    return this.#sql.exec(`DELETE FROM ${this.#name} WHERE owner = ?`, owner).rowsWritten;
  }

  /** Deletes the bodies of these owners. Returns the number of rows written. */
  deleteWhere(isMeant: (owner: string) => boolean): number {
    let rows = 0;
    for (const owner of [...this.#owners]) if (isMeant(owner)) rows += this.delete(owner);
    return rows;
  }
}

function fitsRow(body: string): boolean {
  return body.length <= PART_CHARACTERS || utf8Length(body) <= ROW_BYTES_MAX;
}

/** Parts that fit into a row. None ends between the two units of a surrogate pair, because SQLite cannot store one of them alone. */
export function* partsOf(text: string): Iterable<string> {
  for (let at = 0, end = 0; at < text.length; at = end) {
    end = at + PART_CHARACTERS;
    if ((text.codePointAt(end - 1) ?? 0) > 0xffff) end--;
    yield text.slice(at, end);
  }
}
