/** The ancestors and descendants of a task, as text. */
import type { Relatives } from "../../src/api/graphs.ts";
import { type Client, ClientError } from "../../src/client/index.ts";

/** The tree is cut after so many lines, because each one costs a request. */
const LINES_MAX = 60;

/** Returns undefined if the task was deleted meanwhile, or if the cluster is too old to have parents. */
export async function relativesOf(client: Client, task_id: string): Promise<Relatives | undefined> {
  try {
    return await client.tasks.relatives(task_id, { limit: LINES_MAX });
  } catch (error) {
    if (error instanceof ClientError && error.status === 404) return undefined;
    throw error;
  }
}

/** Rows of a table. A task that is reached twice has its branch only the first time. */
export async function treeRows(
  client: Client,
  root: Relatives,
  direction: "parents" | "children",
): Promise<readonly (readonly string[])[]> {
  const rows: string[][] = [];
  const seen = new Set<string>();
  async function add(of: Relatives, indent: string): Promise<void> {
    const tasks = of[direction];
    const has_more = direction === "children" && of.next_cursor !== undefined;
    for (const [nth, task] of tasks.entries()) {
      if (rows.length >= LINES_MAX) return void rows.push([`${indent}└ …`]);
      const { task_id, status, circuit = "" } = task;
      const is_last = nth === tasks.length - 1 && !has_more;
      const name = "name" in task ? String(task.name) : "";
      rows.push([`${indent}${is_last ? "└" : "├"} ${task_id}`, status ?? "deleted", circuit, name]);
      const next = status === undefined || seen.has(task_id) ? undefined : await relativesOf(client, task_id);
      seen.add(task_id);
      if (next !== undefined) await add(next, `${indent}${is_last ? " " : "│"} `);
    }
    if (has_more) rows.push([`${indent}└ …`]);
  }
  await add(root, "");
  if (rows.length === 0) return rows;
  return [
    direction === "parents" ? ["PARENTS", "STATUS", "CIRCUIT", "FILE"] : ["CHILDREN", "STATUS", "CIRCUIT"],
    ...rows,
  ];
}
