/**
 * Recognizes a corrupt database from workerd's error output. If SQLite can't open the database, or finds
 * corruption during a write, workerd terminates the replica and gives its callers only "internal error". The
 * replica then can't report the damage itself.
 */

/** Anchored at the start of a line, so that text from a request can't imitate it. */
const REPORT =
  /(?:^|\n)workerd\/\S+ error: e = workerd\/util\/sqlite\.c\+\+:\d+: failed: SQLite failed; .* = ([\w ]+: SQLITE_(?:CORRUPT|NOTADB))/;
const LINE_CHARACTERS_MAX = 4_096;

/** Returns a listener for workerd's stderr, which passes SQLite's error to `found`. */
export function watchForCorruption(found: (error: string) => void): (chunk: Buffer | string) => void {
  let unfinished = "";
  return (chunk) => {
    const text = unfinished + chunk;
    unfinished = text.slice(text.lastIndexOf("\n") + 1).slice(0, LINE_CHARACTERS_MAX);
    const [, error] = REPORT.exec(text) ?? [];
    if (error !== undefined) found(error);
  };
}
