/**
 * Processes that a command left although its process group has ended, found by a variable in their environment. Linux
 * only: other systems do not show it.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { hasExited, listOf, processIds, THIS_PROCESS } from "../../process/proc.ts";

export const MARK = "TROIKA_RUN";
const ROUNDS_MAX = 50;
const ROUND_MS = 20;

/** A value of {@link MARK} that no other run has. */
export function markOf(run: string): string {
  return `${THIS_PROCESS}/${run}`;
}

function ofDeadPool(mark: string): boolean {
  return hasExited(mark.split("/")[0] ?? "") === true;
}

export function hasMark(pid: number, mark: string): boolean {
  return listOf(pid, "environ").includes(`${MARK}=${mark}`);
}

function marked(isWanted: (mark: string) => boolean): readonly number[] {
  return processIds().filter((pid) => {
    const variable = listOf(pid, "environ").find((variable) => variable.startsWith(`${MARK}=`));
    return pid !== process.pid && variable !== undefined && isWanted(variable.slice(MARK.length + 1));
  });
}

/** Kills until none is left: a process can fork while the others are killed. Returns how many there were at first. */
async function killMarked(isWanted: (mark: string) => boolean): Promise<number> {
  const found = marked(isWanted);
  let left = found;
  for (let round = 0; left.length > 0 && round < ROUNDS_MAX; round++) {
    for (const pid of left) {
      try {
        process.kill(pid, "SIGKILL");
      } catch {
        // The process has ended already.
      }
    }
    await sleep(ROUND_MS);
    left = marked(isWanted);
  }
  return found.length;
}

export function killOrphansOf(mark: string): Promise<number> {
  return killMarked((found) => found === mark);
}

/** Kills the processes of pools on this machine that were killed together with their guards. */
export function killOrphansOfDeadPools(): Promise<number> {
  return killMarked(ofDeadPool);
}
