/**
 * Finds the matching tasks that a bulk `delete` or `cancel` has left behind. The router warns about them too,
 * but it searches for only a second, so the lack of a warning proves nothing.
 */
import { Problem } from "../../process/problem.ts";
import { LIST_LIMIT_MAX } from "../../src/api/fields.ts";
import type { Client, TaskFilter } from "../../src/client/index.ts";

/** We stop once we have found this many, because a few already make the command fail. */
const LEFTOVERS_MAX = 5_000;

/**
 * Returns the IDs of the leftovers. After `delete`, that is every matching task. After `cancel`, it is those
 * that a retry of a parent would reopen.
 */
export async function findLeftovers(
  tasks: Pick<Client["tasks"], "list">,
  action: "cancel" | "delete",
  filter: TaskFilter,
): Promise<readonly string[]> {
  const query = { ...filter, ...(action === "cancel" && { status: "failed" }), limit: LIST_LIMIT_MAX };
  const found = new Set<string>();
  let cursor: string | undefined;
  do {
    const page = await tasks.list({ ...query, cursor });
    for (const { task_id, failed_parent } of page.items)
      if (action === "delete" || failed_parent !== undefined) found.add(task_id);
    cursor = page.next_cursor;
  } while (cursor !== undefined && found.size < LEFTOVERS_MAX);
  return [...found];
}

export function leftoverProblem(action: "cancel" | "delete", taskIds: readonly string[]): Problem {
  const { length, 0: example } = taskIds;
  const count = `${length < LEFTOVERS_MAX ? "" : "At least "}${length}`;
  const tasks = `${count} matching ${length === 1 ? "task" : "tasks"}, such as ${example},`;
  return new Problem(
    action === "delete"
      ? `${tasks} couldn't be deleted. To see why, run "troika delete" with that ID. To delete only finished tasks, add --status.`
      : `${tasks} failed with parent-failed, and would run again if a parent is retried. To prevent that, delete such tasks. To leave them, add --status.`,
  );
}
