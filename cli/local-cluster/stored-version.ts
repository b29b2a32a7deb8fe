/** Reads the table schema version from a stopped local cluster's databases. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";

/** Returns the lowest schema version among the replicas, or undefined if none has stored any data. */
export function storedVersion(persistDirectory: string): number | undefined {
  if (!existsSync(persistDirectory)) return undefined;
  // SQLite is loaded only here, because an import would slow every command down.
  const { DatabaseSync } = process.getBuiltinModule("node:sqlite");
  const files = readdirSync(persistDirectory, { recursive: true, encoding: "utf8" });
  const versions = files
    .filter((file) => /\b[0-9a-f]{64}\.sqlite$/.test(file))
    .flatMap((file) => {
      const database = new DatabaseSync(join(persistDirectory, file), { readOnly: true });
      try {
        const [state] = database.prepare("SELECT name FROM sqlite_master WHERE name = 'state'").all();
        const query = "SELECT json_extract(body, '$.v') AS v FROM state WHERE key = 'identity'";
        return state === undefined
          ? []
          : database
              .prepare(query)
              .all()
              .map(({ v }) => Number(v));
      } finally {
        database.close();
      }
    });
  return versions.length === 0 ? undefined : Math.min(...versions);
}
