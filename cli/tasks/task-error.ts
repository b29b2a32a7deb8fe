/** Formats task errors for display. */
import { commandLine } from "../../process/installation.ts";
import { hasFailedAttempt, REPRODUCE_ROLE, reproduceArguments } from "../../src/api/reproduce.ts";
import type { TaskView } from "../../src/api/tasks.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import type { Target } from "../connection/target.ts";
import { shellWord } from "../terminal/output.ts";

/**
 * Returns a task's error, followed by that of the ancestor that failed first. `parent-failed` alone doesn't
 * tell the user what to fix.
 */
export async function errorWithCause(
  client: Client,
  { error, failed_parent }: Pick<TaskView, "error" | "failed_parent">,
): Promise<string | undefined> {
  if (failed_parent === undefined) return error;
  const cause = await client.tasks.get(failed_parent).catch((failure: unknown) => {
    // The ancestor may have been deleted.
    if (failure instanceof ClientError) return undefined;
    throw failure;
  });
  if (cause?.error === undefined) return error;
  return `${error}\n${cause.name === undefined ? "Its error" : `The error of ${cause.name}`}: ${cause.error}`;
}

/** Returns a new paragraph with the command that reproduces the task's failure, or "" if there is none. */
export async function reproduceHint(
  client: Client,
  task: TaskView,
  target: Partial<Target>,
): Promise<string> {
  if (!hasFailedAttempt(task)) return "";
  // The task's own error matters more than this hint, so a failed lookup must not replace it.
  const circuit = await client.circuits.get(task.circuit, { retry_for_ms: 0 }).catch(() => undefined);
  const words = reproduceArguments(task, circuit);
  if (words === undefined) return "";
  const cluster = (["url", "state", "replicas"] as const).flatMap((flag) =>
    target[flag] === undefined ? [] : `--${flag} ${shellWord(String(target[flag]))}`,
  );
  return `\nTo reproduce the failure on this machine, run \`${[commandLine(words), ...cluster].join(" ")}\`. ${REPRODUCE_ROLE}`;
}
