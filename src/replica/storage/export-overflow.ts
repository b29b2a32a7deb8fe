/**
 * On-disk overflow for the old versions of records that change during an export, once they no longer fit in
 * memory. They may include inputs that have since been erased, so we delete them when the export finishes,
 * and at startup.
 */
import type { Overflow } from "../../state-machine/state/read-snapshot.ts";
import { partsOf } from "./long-bodies.ts";

export function dropOverflows(sql: SqlStorage): void {
  sql.exec("DROP TABLE IF EXISTS export_overflow");
}

export class ExportOverflow implements Overflow {
  readonly #sql: SqlStorage;
  readonly #exportId: string;
  readonly #databaseBytesMax: number;
  readonly #grew: (bytes: number) => void;
  #count = 0;
  #bytes = 0;

  /**
   * @param databaseBytesMax The database size above which nothing more is stored.
   * @param grew Called with each change in the overflow's size, which is negative when it is cleared.
   */
  constructor(sql: SqlStorage, exportId: string, databaseBytesMax: number, grew: (bytes: number) => void) {
    this.#grew = grew;
    this.#sql = sql;
    this.#exportId = exportId;
    this.#databaseBytesMax = databaseBytesMax;
  }

  keep(text: string): number | undefined {
    const sql = this.#sql;
    try {
      const before = sql.databaseSize;
      if (before + text.length > this.#databaseBytesMax) return undefined;
      if (this.#count === 0)
        sql.exec(
          "CREATE TABLE IF NOT EXISTS export_overflow (export_id TEXT, number INTEGER, part INTEGER, body TEXT NOT NULL, PRIMARY KEY (export_id, number, part))",
        );
      const number = this.#count++;
      const insert = "INSERT INTO export_overflow VALUES (?, ?, ?, ?)";
      let parts = 0;
      for (const part of partsOf(text)) sql.exec(insert, this.#exportId, number, parts++, part);
      const bytes = sql.databaseSize - before;
      this.#bytes += bytes;
      this.#grew(bytes);
      return number;
    } catch {
      // Never throw. This runs while a log entry is being applied, and the entry must have the same outcome
      // here as on replicas that aren't exporting.
      return undefined;
    }
  }

  read(number: number): string {
    const query = "SELECT body FROM export_overflow WHERE export_id = ? AND number = ? ORDER BY part";
    const parts = this.#sql.exec<{ body: string }>(query, this.#exportId, number).toArray();
    return parts.map(({ body }) => body).join("");
  }

  clear(): void {
    if (this.#count === 0) return;
    this.#count = 0;
    this.#grew(-this.#bytes);
    this.#bytes = 0;
    try {
      this.#sql.exec("DELETE FROM export_overflow WHERE export_id = ?", this.#exportId);
    } catch {
      // This fails if the replica was removed or a newer instance has taken over. In both cases, the table is
      // dropped anyway.
    }
  }
}
