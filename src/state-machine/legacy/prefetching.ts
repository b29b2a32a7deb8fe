/**
 * Finds the prefetched task that an idle worker takes over in version 9: the oldest one, regardless of
 * priority.
 */
import type { TaskRecord } from "../records.ts";
import type { Prefetched, Search } from "../scheduling/prefetched.ts";

export function oldestByRules9(
  prefetched: Prefetched,
  circuits: readonly string[],
  search: Search,
): TaskRecord | undefined {
  let oldest: TaskRecord | undefined;
  // Always return false, so that the search visits every task.
  const accepts = (task: TaskRecord): false => {
    if (task.sequence < (oldest?.sequence ?? Infinity) && search.accepts(task)) oldest = task;
    return false;
  };
  for (const circuit of circuits) prefetched.first(circuit, { ...search, accepts });
  return oldest;
}
