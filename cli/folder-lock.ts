/**
 * A lock that only those can hold who can write its folder. Each contender creates a file that names its process, and has the lock if it
 * then finds no file of another living process. So a crash leaves nothing in the way. Containers and machines do not share the lock.
 */
import { randomInt, randomUUID } from "node:crypto";
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Problem } from "../process/problem.ts";
import { hasExited, THIS_PROCESS } from "../process/proc.ts";
import { asOwnerOf } from "./install/ownership.ts";

/** Two contenders that start together both step back, so each tries again after a random pause. */
const PAUSE_MS_MAX = 100;
const WAIT_MS = 500;

interface FolderLock {
  readonly folder: string;
  readonly name: string;
  /** The error's message if another process keeps the lock. */
  readonly busy: string;
  readonly wait_ms?: number;
}

function remove(path: string): void {
  try {
    rmSync(path);
  } catch {
    // A file that stays no longer counts when its process has ended.
  }
}

function take(folder: string, prefix: string, own: string): boolean {
  try {
    writeFileSync(join(folder, own), "", { flag: "wx", mode: 0o600 });
  } catch {
    // Either the work fails too and says why, or it changes a file that is mounted into a read-only folder.
    return true;
  }
  for (const other of readdirSync(folder).filter((name) => name.startsWith(prefix) && name !== own)) {
    const isAlive = hasExited(other.split("_")[1] ?? "") === false;
    remove(join(folder, isAlive ? own : other));
    if (isAlive) return false;
  }
  return true;
}

export async function withFolderLock<Result>(
  { folder, name, busy, wait_ms = WAIT_MS }: FolderLock,
  work: () => Promise<Result>,
): Promise<Result> {
  const prefix = `.troika-${name}-lock_`;
  const own = `${prefix}${THIS_PROCESS}_${randomUUID()}`;
  const deadline = performance.now() + wait_ms;
  while (!(await asOwnerOf(folder, () => take(folder, prefix, own)))) {
    if (performance.now() > deadline) throw new Problem(busy);
    await sleep(randomInt(PAUSE_MS_MAX));
  }
  return work().finally(() => asOwnerOf(folder, () => remove(join(folder, own))));
}
