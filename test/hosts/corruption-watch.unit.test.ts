import { expect, test } from "vitest";
import { watchForCorruption } from "../../cli/server/corruption-watch.ts";

const report = (error: string) =>
  `workerd/jsg/util.c++:331: error: e = workerd/util/sqlite.c++:926: failed: SQLite failed; dbErrorMessage(prepareResult, db) = ${error}\n`;

function foundIn(...chunks: readonly string[]): readonly string[] {
  const found: string[] = [];
  const watch = watchForCorruption((error) => found.push(error));
  for (const chunk of chunks) watch(chunk);
  return found;
}

test("recognizes workerd's report of corruption, even if it arrives in two chunks", () => {
  const error = "database disk image is malformed: SQLITE_CORRUPT";
  const text = `another line\n${report(error)}`;
  expect(foundIn(text.slice(0, 60), text.slice(60))).toEqual([error]);
});

test("ignores other SQLite errors, and a report that is quoted within another line", () => {
  const quoted = `Uncaught Error: ${report("file is not a database: SQLITE_NOTADB")}`;
  expect(foundIn(report("database or disk is full: SQLITE_FULL"), quoted)).toEqual([]);
  expect(foundIn(quoted.replace("Error: ", "\u2028"))).toEqual([]);
});
