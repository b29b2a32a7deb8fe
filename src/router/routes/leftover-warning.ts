/**
 * Warns about leftovers: tasks that match a bulk action's filter, and that the user probably expects it to
 * cover, although the action doesn't apply to their status. They appear in none of the response's counts.
 */

import { withoutUndefined } from "../../api/render.ts";
import { yieldToEventLoop } from "../../protocol/event-loop.ts";
import type { TaskFilter } from "../../protocol/rpc.ts";
import type { ChangeablePage, Query } from "../../state-machine/views.ts";
import type { RequestContext } from "../route.ts";
import { searchLimit } from "../util/search-limit.ts";

const IDS_PER_READ = 5_000;
/** The time limit for the search. It starts with the newest tasks, so it may miss old ones in a long history. */
const SEARCH_MS = 1_000;
/** However slow the leader is, we read one page of open tasks and one of finished tasks. */
const PAGES_MIN = 2;

interface Leftovers {
  readonly search: Pick<Extract<Query, { readonly type: "changeable" }>, "action" | "statuses">;
  idsIn(page: ChangeablePage): readonly string[];
  /** Completes a sentence that starts with the number of tasks. */
  explain(example: string): string;
  /** What to report if the search ended early without finding anything. */
  readonly ifUnknown?: string;
}

const LEFTOVERS: Readonly<Record<"cancel" | "delete", Leftovers>> = {
  delete: {
    search: { action: "cancel" },
    idsIn: ({ items }) => items,
    explain: (example) =>
      `can't be deleted while still open (for example, ${example}). Open tasks keep their inputs. To delete them too, first cancel them with the same filter`,
    ifUnknown:
      "the cluster couldn't check whether any matching tasks are still open, and open tasks aren't deleted. To find them, list the tasks with the same filter",
  },
  cancel: {
    search: { action: "delete", statuses: ["failed"] },
    idsIn: ({ parent_failed = [] }) => parent_failed,
    explain: (example) =>
      `already failed with parent-failed, and can't be canceled. A retry of a shared parent, or of another pipeline that uses it, reopens such tasks. To prevent that, delete them (for example, ${example}). Deleting all failed tasks with the same filter also deletes any failed parents that match`,
  },
};

/**
 * Adds a warning to the response if the action leaves such tasks behind, unless the filter specifies a
 * status. This is best effort: after a failed read or a timeout, it reports a lower bound.
 */
export async function warnOfLeftovers(
  context: RequestContext,
  action: keyof typeof LEFTOVERS,
  filter: TaskFilter,
): Promise<void> {
  if (filter.statuses !== undefined) return;
  const { search, idsIn, explain, ifUnknown } = LEFTOVERS[action];
  const began = Date.now();
  const isOver = searchLimit(SEARCH_MS);
  const found = new Set<string>();
  let cursor: string | undefined;
  let isComplete = false;
  for (let pages = 0; !isComplete && found.size < IDS_PER_READ; pages++) {
    if (pages > 0 && isOver() && pages >= PAGES_MIN) break;
    const page = { type: "changeable", limit: IDS_PER_READ, ...withoutUndefined({ cursor }) } as const;
    const consistency = pages === 0 ? "linearizable" : "leader";
    const read = await context.cluster.read({ ...page, ...filter, ...search }, consistency);
    if (!read.ok) break;
    for (const taskId of idsIn(read.value.result)) found.add(taskId);
    cursor = read.value.result.next_cursor;
    isComplete = cursor === undefined;
    if (!isComplete) await yieldToEventLoop();
  }
  // Give the time back, so that the action can change as many tasks as it would have without this search.
  context.cluster.extend(Date.now() - began);
  const [example] = found;
  if (example !== undefined) {
    const tasks = `${isComplete ? "" : "at least "}${found.size} matching ${found.size === 1 ? "task" : "tasks"}`;
    context.warnings.add(`${tasks} ${explain(example)}`);
  } else if (!isComplete && ifUnknown !== undefined) context.warnings.add(ifUnknown);
}
