/**
 * Creates missing tables. At startup they usually all exist, and listing them once is faster than running
 * `CREATE TABLE IF NOT EXISTS` for each.
 */

/** Creates a table unless it already exists. */
export type CreateTable = (name: string, definition: string) => void;

export function tableNames(sql: SqlStorage): readonly string[] {
  const tables = sql.exec<{ name: string }>("SELECT name FROM sqlite_master WHERE type = 'table'").toArray();
  return tables.map(({ name }) => name);
}

export function tableCreator(sql: SqlStorage): CreateTable {
  const existing = new Set(tableNames(sql));
  return (name, definition) => {
    if (!existing.has(name)) sql.exec(`CREATE TABLE ${name} ${definition}`);
  };
}
