/** The flags that select tasks in `tasks`, `cancel`, `retry` and `delete`. */
import { Option } from "commander";
import { taskStatuses } from "../../src/api/constants.ts";
import { statusText } from "../../src/api/status-text.ts";
import type { TaskConditions, TaskStatus } from "../../src/api/tasks.ts";
import { hasCode } from "../../src/client/errors.ts";
import type { Client } from "../../src/client/index.ts";
import { warn } from "../terminal/output.ts";

const STATUS_SYNONYMS: ReadonlyMap<string, string> = new Map([
  ["canceled", "cancelled"],
  ["in-progress", "in_progress"],
  ["running", "in_progress"],
  ...taskStatuses.map((status) => [statusText(status), status] as const),
]);

/** The values of {@link filterOptions}. */
export interface FilterFlags {
  readonly status?: TaskStatus;
  readonly circuit?: string;
  readonly worker?: string;
  readonly tag?: string;
  readonly name?: string;
  readonly file?: string;
  readonly createdBefore?: string;
  readonly createdAfter?: string;
}

function statusOption(): Option {
  const option = new Option("--status <status>", "only tasks with this status").choices(taskStatuses);
  const checkChoice = option.parseArg;
  return option.argParser((text) => STATUS_SYNONYMS.get(text) ?? checkChoice?.(text, text));
}

export function filterOptions(): readonly Option[] {
  return [
    statusOption(),
    new Option("--circuit <name>", "only tasks for this circuit"),
    new Option("--worker <id>", "only tasks that are or were assigned to this pool or worker"),
    new Option("--tag <tag>", "only tasks with this tag"),
    new Option("--name <name>", "only tasks with exactly this name"),
    new Option("--file <id>", "only tasks that keep the file with this ID as an input or result"),
    new Option(
      "--created-before <time>",
      "only tasks submitted before this time, such as 2027-01-31T12:00:00Z",
    ),
    new Option("--created-after <time>", "only tasks submitted after this time"),
  ];
}

/** Converts the flags to the API's filter, without the conditions whose flags weren't given. */
export function filterOf({
  status,
  circuit,
  worker,
  tag,
  name,
  file,
  createdBefore,
  createdAfter,
}: FilterFlags) {
  const filter = {
    status,
    circuit,
    worker_id: worker,
    tag,
    name,
    file,
    created_before: createdBefore,
    created_after: createdAfter,
  } satisfies Required<TaskConditions> & { readonly status: unknown };
  return Object.fromEntries(Object.entries(filter).filter(([, value]) => value !== undefined)) as Partial<
    typeof filter
  >;
}

/**
 * Warns if the circuit doesn't exist. Call it when a filter matched nothing, because a misspelled circuit
 * looks like one without tasks.
 */
export async function warnOfUnknownCircuit(client: Client, circuit: string | undefined): Promise<void> {
  if (!circuit) return;
  await client.circuits.get(circuit).catch((error: unknown) => {
    // The command has already succeeded, so any other error is irrelevant.
    if (hasCode(error, "circuit-unknown", "circuit-not-allowed")) warn(error.message);
  });
}
