/**
 * Finds and kills processes that have outlived a command's process group. They are identified by a marker in
 * their environment, which we can read only on Linux.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { hasExited, processIds, readProcList, THIS_PROCESS } from "../../process/proc.ts";

export const MARK = "TROIKA_RUN";
const ROUNDS_MAX = 50;
const ROUND_MS = 20;

/** Returns a value for {@link MARK} that is unique to this run. */
export function markOf(run: string): string {
  return `${THIS_PROCESS}/${run}`;
}

function belongsToDeadPool(mark: string): boolean {
  return hasExited(mark.split("/")[0] ?? "") === true;
}

export function hasMark(pid: number, mark: string): boolean {
  return readProcList(pid, "environ").includes(`${MARK}=${mark}`);
}

function findMarked(isWanted: (mark: string) => boolean): readonly number[] {
  return processIds().filter((pid) => {
    const variable = readProcList(pid, "environ").find((variable) => variable.startsWith(`${MARK}=`));
    return pid !== process.pid && variable !== undefined && isWanted(variable.slice(MARK.length + 1));
  });
}

/**
 * Kills the processes whose marker matches, and returns how many it initially found. It rescans until none
 * are left, because one process can fork while the others are being killed.
 */
async function killMarked(isWanted: (mark: string) => boolean): Promise<number> {
  const found = findMarked(isWanted);
  let left = found;
  for (let round = 0; left.length > 0 && round < ROUNDS_MAX; round++) {
    for (const pid of left) {
      try {
        process.kill(pid, "SIGKILL");
      } catch {
        // The process has already exited.
      }
    }
    await sleep(ROUND_MS);
    left = findMarked(isWanted);
  }
  return found.length;
}

export function killOrphansOf(mark: string): Promise<number> {
  return killMarked((found) => found === mark);
}

/**
 * Kills the processes left behind by any pool on this machine that was killed along with its guard processes.
 */
export function killOrphansOfDeadPools(): Promise<number> {
  return killMarked(belongsToDeadPool);
}
