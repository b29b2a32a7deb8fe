/** By rules 9, an idle worker takes over the prefetched task that was submitted first, whatever its priority. */
import type { TaskRecord } from "../records.ts";
import type { Prefetched, Search } from "../scheduling/prefetched.ts";

export function oldestByRules9(
  prefetched: Prefetched,
  circuits: readonly string[],
  search: Search,
): TaskRecord | undefined {
  let oldest: TaskRecord | undefined;
  // A search that accepts nothing visits all tasks.
  const accepts = (task: TaskRecord): false => {
    if (task.sequence < (oldest?.sequence ?? Infinity) && search.accepts(task)) oldest = task;
    return false;
  };
  for (const circuit of circuits) prefetched.first(circuit, { ...search, accepts });
  return oldest;
}
