/** Builds the arguments of the `troika` commands that do what the page can't, because it holds no keys. */
import type { CircuitView } from "../../../api/circuits.ts";
import type { TaskView } from "../../../api/tasks.ts";
import { rootOf } from "../../../proofs/inputs/signal-input.ts";
import { isPostQuantum } from "../../../util/recipients.ts";
import { shellWord } from "../../../util/shell.ts";

type Task = Pick<TaskView, "task_id" | "circuit" | "sealed_to" | "files" | "verified">;

/** Only the result of an external circuit is encrypted. */
const identityOf = ({ sealed_to, verified }: Partial<Task>): readonly string[] =>
  sealed_to !== undefined && verified === false ? ["--identity KEY_FILE"] : [];

/** Submits a sealed task like this one. Unless `sealed_to` is a complete key, the user has to fill in the pools'. */
export function sealArguments(
  task: Partial<Task> & Pick<Task, "circuit">,
  definition: CircuitView | undefined,
): string {
  const signals = (definition?.source === "registered" && definition.signals) || [];
  const inputs = new Set(signals.flatMap(({ name, from }) => (from === "input" ? rootOf(name) : [])));
  const { circuit, files = {}, sealed_to = "POOL_KEY" } = task;
  return [
    `submit ${shellWord(circuit)} @input.json`,
    ...Object.keys(files).map((name) => `--file ${name}=FILE`),
    `--seal ${isPostQuantum(sealed_to) ? "POOL_KEY" : shellWord(sealed_to)}`,
    ...(inputs.size === 0 ? [] : [`--public ${shellWord([...inputs].join())}`]),
    ...identityOf({ ...task, sealed_to }),
  ].join(" ");
}

export function downloadArguments(task: Task): string {
  return [`proof ${task.task_id} --out result`, ...identityOf(task)].join(" ");
}
