/**
 * Erases the tasks with a tag. Unlike a bulk action, it succeeds only if it can tell that none is left. No message
 * quotes the tag, because a log line could link it to the user who is being erased.
 */
import { FIRST_CURSOR } from "../api/constants.ts";
import type { BulkRequest } from "../api/tasks.ts";
import type { CallOptions, Client } from "./client.ts";
import { permanentError } from "./errors.ts";

/**
 * Throws if the token's name may have tasks that match this filter in circuits that the token excludes. The cluster
 * hides those tasks from it, so an empty list proves nothing.
 */
export async function confirmOtherCircuits(
  client: Client,
  filter: BulkRequest["filter"],
  options?: CallOptions,
): Promise<void> {
  const { token, circuits } = await client.session(options);
  if (circuits === undefined) return;
  const { in_other_circuits } = await client.tasks.bulk({ action: "delete", filter, dry_run: true }, options);
  if (in_other_circuits === false) return;
  const limit = `the token ${token} is limited to ${circuits.join(", ")}`;
  throw permanentError(
    "circuit-not-allowed",
    403,
    in_other_circuits
      ? `tasks with this tag remain in other circuits, because ${limit}; erase the tag as an operator, or add those circuits with \`troika token ${token} --rotate --circuits LIST\``
      : `${limit}, and the cluster didn't confirm that it has no tasks with this tag in other circuits; check that it runs 0.19.0 or later and try again, or erase the tag as an operator`,
  );
}

export async function eraseTasks(client: Client, tag: string, options?: CallOptions): Promise<void> {
  if (typeof tag !== "string" || tag === "")
    throw permanentError("invalid-request", 0, "tasks.erase needs a tag");

  async function change(action: "cancel" | "delete", cursor = FIRST_CURSOR): Promise<void> {
    const { next_cursor } = await client.tasks.bulk({ action, filter: { tag }, cursor }, options);
    if (next_cursor !== undefined) await change(action, next_cursor);
  }

  // A task may have been submitted or retried during a round, so we give up only on one that outlasts two.
  for (const survivors = new Set<string>(); ;) {
    // Only a finished task can be deleted.
    await change("cancel");
    await change("delete");
    const [left] = (await client.tasks.list({ tag, limit: 1, ...options })).items;
    if (left === undefined) return confirmOtherCircuits(client, { tag }, options);
    if (survivors.has(left.task_id)) {
      const reason = left.other_owner
        ? "it belongs to another token; erase the tag with that token, or as an operator"
        : "an unfinished task depends on it; cancel that task, or wait until it finishes";
      throw permanentError("task-conflict", 409, `task ${left.task_id} can't be erased, because ${reason}`);
    }
    survivors.add(left.task_id);
  }
}
