/** Formats task errors for display. */

import type { CircuitView } from "../../src/api/circuits.ts";
import { hasFailedAttempt, REPRODUCE_ROLE, reproduceArguments } from "../../src/api/reproduce.ts";
import type { TaskView } from "../../src/api/tasks.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import { type ChosenCluster, suggestedCommand } from "../connection/suggested-command.ts";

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

/** Errors that are labeled as machine faults only to keep the attempt from counting. */
const NOT_THE_MACHINE = /^(mismatch-deferred|input-unconfirmed):/;

/** Whether the task is queued again because its last attempt ran on a broken machine. */
export function awaitsWorkingMachine({ waiting, error = "" }: TaskView): boolean {
  return waiting?.fault?.cause === "machine" && !NOT_THE_MACHINE.test(error);
}

/** Fetches a task's circuit for extra details. The task matters more, so a failed lookup is ignored. */
export function circuitIfAvailable(client: Client, { circuit }: TaskView): Promise<CircuitView | undefined> {
  return client.circuits.get(circuit, { retry_for_ms: 0 }).catch(() => undefined);
}

/** Returns a new paragraph with the command that reproduces the task's failure, or "" if there is none. */
export async function reproduceHint(client: Client, task: TaskView, cluster: ChosenCluster): Promise<string> {
  if (!hasFailedAttempt(task)) return "";
  const words = reproduceArguments(task, await circuitIfAvailable(client, task));
  if (words === undefined) return "";
  return `\nTo reproduce the failure on this machine, run \`${suggestedCommand(words, cluster)}\`. ${REPRODUCE_ROLE}`;
}
