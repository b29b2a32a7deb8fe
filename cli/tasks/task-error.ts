/** The error of a task, as the commands show it. */
import type { TaskView } from "../../src/api/tasks.ts";
import { type Client, ClientError } from "../../src/client/index.ts";

/** Adds the error of the ancestor that has failed first, because `parent-failed` alone does not say what to repair. */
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
