/** Renders a task's ancestors and descendants as a text tree. */
import type { Relatives } from "../../src/api/graphs.ts";
import { statusText } from "../../src/api/status-text.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import { shortId } from "./task-id.ts";

/** The tree is truncated after this many lines. */
const LINES_MAX = 60;
const WITHOUT_RESULT: readonly (string | undefined)[] = ["failed", "cancelled", "expired"];

export interface TreeRow {
  /** The tree's lines, followed by the task's short ID. */
  readonly branch: string;
  readonly name?: string | undefined;
  readonly status?: string;
  readonly circuit?: string;
  /** The name under which the child receives this parent's result. */
  readonly file?: string;
}

type Family = Pick<Relatives, "parents" | "children" | "next_cursor">;
type Names = ReadonlyMap<string, string | undefined>;
type Reader = (taskId: string) => Promise<Family | undefined>;

/** Ignores a 404, which means that the task has been deleted. */
function unlessMissing(error: unknown): undefined {
  if (error instanceof ClientError && error.status === 404) return undefined;
  throw error;
}

export function relativesOf(client: Client, taskId: string): Promise<Relatives | undefined> {
  return client.tasks.relatives(taskId, { limit: LINES_MAX }).catch(unlessMissing);
}

/**
 * Returns a lookup function for a task's parents and children. Prefetches the entire pipeline if it fits in
 * one response, because a request per line is slow on a busy cluster.
 */
export async function relativesReader(
  client: Client,
  start: string,
): Promise<{ readonly read: Reader; readonly names: Names }> {
  const pipeline = await client.tasks.pipeline(start).catch(unlessMissing);
  const names = new Map(pipeline?.steps.map(({ task_id, name }) => [task_id, name]));
  if (pipeline === undefined || pipeline.truncated)
    return { names, read: (taskId) => relativesOf(client, taskId) };
  const steps = new Map(pipeline.steps.map((step) => [step.task_id, step]));
  const read: Reader = async (id) => ({
    parents: Object.entries(steps.get(id)?.after ?? {}).map(([name, taskId]) => ({
      ...steps.get(taskId),
      task_id: taskId,
      name,
    })),
    children: pipeline.steps.filter(({ after = {} }) => Object.values(after).includes(id)),
  });
  return { read, names };
}

/**
 * Renders the tree as table rows. A task that appears twice is expanded only the first time. If any parents
 * finished without a result, we list those first and expand only them, so that truncation can't hide the
 * cause.
 */
export async function treeRows(
  read: Reader,
  root: Family | undefined,
  direction: "parents" | "children",
  names: Names = new Map(),
): Promise<readonly TreeRow[]> {
  const rows: TreeRow[] = [];
  const seen = new Set<string>();
  async function add(of: Family, indent: string): Promise<void> {
    const causes =
      direction === "parents" ? of.parents.filter(({ status }) => WITHOUT_RESULT.includes(status)) : [];
    const tasks = [...new Set([...causes, ...of[direction]])];
    const hasMore = direction === "children" && of.next_cursor !== undefined;
    for (const [nth, task] of tasks.entries()) {
      if (rows.length >= LINES_MAX) return void rows.push({ branch: `${indent}└ …` });
      const { task_id, status, circuit = "" } = task;
      const isLast = nth === tasks.length - 1 && !hasMore;
      const file = direction === "parents" && "name" in task ? String(task.name) : "";
      const branch = `${indent}${isLast ? "└" : "├"} ${shortId(task_id)}`;
      rows.push({ branch, name: names.get(task_id), status: statusText(status ?? "deleted"), circuit, file });
      if (status === undefined || seen.has(task_id) || (causes.length > 0 && nth >= causes.length)) continue;
      seen.add(task_id);
      const next = await read(task_id);
      if (next !== undefined) await add(next, `${indent}${isLast ? " " : "│"} `);
    }
    if (hasMore) rows.push({ branch: `${indent}└ …` });
  }
  if (root !== undefined) await add(root, "");
  return rows;
}
