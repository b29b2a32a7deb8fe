/** Reads table rows in chunks of bounded size. */
import { ROW_BYTES_MAX } from "../limits.ts";

interface Selection {
  readonly columns: string;
  /** The SQL text from `FROM` on, including the order of the rows. */
  readonly from: string;
  readonly bindings: readonly (string | number)[];
}

/** A chunk has at most this many rows. */
const ROWS_MAX = 1_000;
const ROWS_FIRST = 8;

/**
 * Reads as many rows as fit in `charactersMax`, but always at least one. We query their sizes first instead
 * of abandoning the cursor partway, because an open cursor locks its table and prevents us from dropping it.
 */
export function readChunk<Row extends Record<string, string | number | null>>(
  sql: SqlStorage,
  { columns, from, bindings }: Selection,
  charactersMax: number,
): readonly Row[] {
  // SQLite has to read an entire string to get its length, so raise the limit gradually to avoid measuring
  // many more rows than fit.
  for (let limit = ROWS_FIRST; ; limit = Math.min(5 * limit, ROWS_MAX)) {
    const query = `SELECT iif(body = '', ${ROW_BYTES_MAX}, length(body)) AS size ${from} LIMIT ${limit}`;
    const sizes = sql.exec<{ size: number }>(query, ...bindings).toArray();
    let characters = 0;
    const beyond = sizes.findIndex(({ size }, at) => {
      characters += size;
      return at > 0 && characters > charactersMax;
    });
    if (beyond < 0 && sizes.length === limit && limit < ROWS_MAX) continue;
    const count = beyond < 0 ? sizes.length : beyond;
    return sql.exec<Row>(`SELECT ${columns} ${from} LIMIT ${count}`, ...bindings).toArray();
  }
}
