/**
 * Processes that a command left although its process group has ended, found by a variable in their environment. Linux
 * only: other systems do not show it.
 */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { lives, statOf } from "../../process/lock.ts";

export const MARK = "TROIKA_RUN";
const ROUNDS_MAX = 50;
const ROUND_MS = 20;

/** Process ids have a meaning in their namespace only: pools in several containers can have the same one. */
function namespace(): string {
  try {
    return readlinkSync("/proc/self/ns/pid").replaceAll(/\D/g, "");
  } catch {
    return "0";
  }
}

/** Names this process, also after its id was given to another one. */
const POOL = `${namespace()}.${process.pid}.${statOf(process.pid)?.started ?? ""}`;

/** A value of {@link MARK} that no other run has. */
export function markOf(run: string): string {
  return `${POOL}/${run}`;
}

function ofDeadPool(mark: string): boolean {
  const [space, pid, started] = mark.split("/")[0]?.split(".") ?? [];
  return space === namespace() && !lives(Number(pid), started || undefined);
}

function marked(isWanted: (mark: string) => boolean): readonly number[] {
  if (process.platform !== "linux") return [];
  return readdirSync("/proc").flatMap((entry) => {
    if (!/^\d+$/.test(entry) || Number(entry) === process.pid) return [];
    try {
      const variables = readFileSync(`/proc/${entry}/environ`, "latin1").split("\0");
      const mark = variables.find((variable) => variable.startsWith(`${MARK}=`))?.slice(MARK.length + 1);
      return mark !== undefined && isWanted(mark) ? [Number(entry)] : [];
    } catch {
      // It has ended, or belongs to another user.
      return [];
    }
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
        // It has ended.
      }
    }
    await sleep(ROUND_MS);
    left = marked(isWanted);
  }
  return found.length;
}

export function killStraysOf(mark: string): Promise<number> {
  return killMarked((found) => found === mark);
}

/** What pools on this machine left that were killed together with their guards. */
export function killStraysOfDeadPools(): Promise<number> {
  return killMarked(ofDeadPool);
}
