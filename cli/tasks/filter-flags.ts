/** The flags that select tasks in `tasks`, `cancel`, `retry` and `delete`. */
import { Option } from "commander";
import { taskStatuses } from "../../src/api/constants.ts";
import { hasCode } from "../../src/client/errors.ts";
import type { Client } from "../../src/client/index.ts";
import { warn } from "../terminal/output.ts";

const STATUS_SYNONYMS: ReadonlyMap<string, string> = new Map([
  ["canceled", "cancelled"],
  ["in-progress", "in_progress"],
  ["running", "in_progress"],
]);

export function statusOption(description: string): Option {
  const option = new Option("--status <status>", description).choices(taskStatuses);
  const checkChoice = option.parseArg;
  return option.argParser((text) => STATUS_SYNONYMS.get(text) ?? checkChoice?.(text, text));
}

/**
 * Warns if the circuit doesn't exist. Call it when a filter matched nothing, because a misspelled circuit
 * looks like one without tasks.
 */
export async function warnOfUnknownCircuit(client: Client, circuit: string | undefined): Promise<void> {
  if (!circuit) return;
  await client.circuits.get(circuit).catch((error: unknown) => {
    // The command has already succeeded, so any other error is irrelevant.
    if (hasCode(error, "circuit-unknown")) warn(error.message);
  });
}
