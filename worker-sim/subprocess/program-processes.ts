/** Finds the processes of a program in /proc. Other systems than Linux show only whether its group has one. */
import { groupLives } from "../../process/guard.ts";
import type { Guarded } from "../../process/guarded.ts";
import { processIds, statOf } from "../../process/proc.ts";
import { hasMark } from "../machine/orphans.ts";

/**
 * Returns the function that lists those which run now.
 * @param older the processes that ran before the program was started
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
    if (process.platform !== "linux") return group !== undefined && groupLives(group) ? [group] : [];
    const now = new Map<number, boolean>();
    // A daemon has lost its parent and its group, and a process with a new environment its mark, so any of them counts.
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
