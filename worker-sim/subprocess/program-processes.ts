/**
 * Finds a program's processes through /proc. On systems other than Linux, we can only tell whether its
 * process group still exists.
 */
import { isGroupAlive } from "../../process/guard.ts";
import type { Guarded } from "../../process/guarded.ts";
import { processIds, statOf } from "../../process/proc.ts";
import { hasMark } from "../machine/orphans.ts";

/**
 * Returns a function that lists the program's running processes.
 *
 * @param older The processes that were already running before the program started.
 */
export function followProcesses(
  program: Pick<Guarded, "guard" | "group">,
  mark: string,
  older: readonly number[],
): () => readonly number[] {
  /** Whether each process belongs to the program. */
  let known = new Map(older.map((pid) => [pid, false]));
  return () => {
    const [guard, group] = [program.guard, program.group()];
    if (process.platform !== "linux") return group !== undefined && isGroupAlive(group) ? [group] : [];
    const now = new Map<number, boolean>();
    // A process belongs to the program if its parent, its process group or its environment marker says so. We
    // check all three, because a daemon changes its parent and group, and a process with a fresh environment
    // loses the marker.
    function isOwn(pid: number): boolean {
      const { parent = 0, group: its = 0 } = statOf(pid) ?? {};
      return parent === guard || its === group || now.get(parent) === true || hasMark(pid, mark);
    }
    for (const pid of processIds().toSorted((a, b) => a - b))
      now.set(pid, known.get(pid) ?? (pid !== guard && isOwn(pid)));
    known = now;
    return [...now.keys()].filter((pid) => now.get(pid) && statOf(pid)?.zombie === false);
  };
}
