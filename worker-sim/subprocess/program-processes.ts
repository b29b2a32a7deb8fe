/**
 * Finds a program's processes through /proc. On systems other than Linux, we can only tell whether its
 * process group still exists.
 */
import { isGroupAlive } from "../../process/guard.ts";
import type { Guarded } from "../../process/guarded.ts";
import { processIds, statOf } from "../../process/proc.ts";
import { hasMark } from "../machine/orphans.ts";

/** Lets the steps between two jobs share one list, because listing /proc is slow. */
export const RECENT_MS = 5;

/** Lists a program's running processes. If `maxAgeMs` is given, a list that is that recent may be reused. */
export type ListProcesses = (maxAgeMs?: number) => readonly number[];

/**
 * Returns a function that lists the program's running processes.
 *
 * @param older The processes that were already running before the program started.
 */
export function followProcesses(
  program: Pick<Guarded, "guard" | "group">,
  mark: string,
  older: readonly number[],
): ListProcesses {
  /** Whether each process belongs to the program. */
  let known = new Map(older.map((pid) => [pid, false]));
  function list(): readonly number[] {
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
  }
  let last: { readonly at: number; readonly pids: readonly number[] } = { at: -Infinity, pids: [] };
  return (maxAgeMs = 0) => {
    const at = performance.now();
    if (at - last.at >= maxAgeMs) last = { at, pids: list() };
    return last.pids;
  };
}
