import { existsSync, readFileSync } from "node:fs";
import { withoutControls } from "../../src/telemetry/printable.ts";

/**
 * Prints what the circuit logged during a `--try`. It goes to stderr, so that `--json` output stays valid.
 */
export function printCircuitLog(path: string): void {
  const text = existsSync(path) ? readFileSync(path, "utf8").trimEnd() : "";
  if (text === "") return;
  console.error("The circuit logged:");
  for (const line of text.split("\n")) console.error(`  ${withoutControls(line)}`);
}
