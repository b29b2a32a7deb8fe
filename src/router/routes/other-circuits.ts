/**
 * Tells a token that is limited to circuits whether its deletion by tag has missed tasks of its own name in other
 * circuits. Otherwise, it couldn't know that it has erased a user.
 */
import { LIST_LIMIT_MAX } from "../../api/fields.ts";
import { withoutUndefined } from "../../api/render.ts";
import { yieldToEventLoop } from "../../protocol/event-loop.ts";
import type { TaskFilter } from "../../protocol/rpc.ts";
import { mayUseCircuit } from "../../state-machine/owners.ts";
import type { RequestContext } from "../route.ts";
import { searchLimit } from "../util/search-limit.ts";

/** Only a search through tasks that are older than the index takes this long. */
const SEARCH_MS = 10_000;

/** Returns undefined if the question doesn't apply to this request, or if the search didn't finish. */
export async function matchesInOtherCircuits(
  { cluster, caller }: RequestContext,
  filter: TaskFilter,
): Promise<boolean | undefined> {
  if (caller?.circuits === undefined || filter.tag === undefined || filter.circuit !== undefined)
    return undefined;
  cluster.extend(SEARCH_MS);
  let cursor: string | undefined;
  for (const isOver = searchLimit(SEARCH_MS); !isOver(); await yieldToEventLoop()) {
    const page = { limit: LIST_LIMIT_MAX, ...withoutUndefined({ cursor }) };
    const read = await cluster.readOwnTasks({ type: "tasks", ...filter, ...page }, caller);
    if (!read.ok) return undefined;
    const { items, next_cursor } = read.value.result;
    if (items.some(({ circuit }) => !mayUseCircuit(circuit, caller))) return true;
    if (next_cursor === undefined) return false;
    cursor = next_cursor;
  }
  return undefined;
}
