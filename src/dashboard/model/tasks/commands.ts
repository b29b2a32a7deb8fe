/** Builds the arguments of the `troika` commands that do what the page can't, because it holds no keys. */
import type { TaskView } from "../../../api/tasks.ts";
import { shellWord } from "../../../util/shell.ts";

type Task = Pick<TaskView, "task_id" | "circuit" | "sealed_to" | "files" | "verified">;

/** Only the result of an external circuit is encrypted. */
const identityOf = ({ sealed_to, verified }: Partial<Task>): readonly string[] =>
  sealed_to !== undefined && verified === false ? ["--identity KEY_FILE"] : [];

/**
 * Submits a sealed task like this one. It takes neither the recipient nor the public inputs' names from the cluster,
 * which could use them to read the input.
 */
export function sealArguments(task: Partial<Task> & Pick<Task, "circuit">): string {
  const { circuit, files = {} } = task;
  return [
    `submit ${shellWord(circuit)} @input.json`,
    ...Object.keys(files).map((name) => `--file ${name}=FILE`),
    "--seal POOL_KEY",
    ...identityOf({ ...task, sealed_to: "POOL_KEY" }),
  ].join(" ");
}

export function downloadArguments(task: Task): string {
  return [`proof ${task.task_id} --out result`, ...identityOf(task)].join(" ");
}
