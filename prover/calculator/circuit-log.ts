/**
 * Saves a circuit's `log()` output for `--try`. In normal operation, a pool never saves this output, because
 * it contains private values.
 */
import { writeFileSync } from "node:fs";
import type { OnLog } from "./calculator.ts";

const LINES_MAX = 10_000;

/** Writes the last lines that `calculate` logs to a private file, even if it throws. */
export function withLogFile<Result>(path: string | undefined, calculate: (onLog?: OnLog) => Result): Result {
  if (path === undefined) return calculate();
  const lines: string[] = [];
  let total = 0;
  try {
    return calculate((line) => {
      total++;
      if (lines.push(`${line}\n`) === 2 * LINES_MAX) lines.splice(0, LINES_MAX);
    });
  } finally {
    const omitted = total > LINES_MAX ? `(${total - LINES_MAX} earlier lines are omitted)\n` : "";
    writeFileSync(path, omitted + lines.slice(-LINES_MAX).join(""), { mode: 0o600 });
  }
}
