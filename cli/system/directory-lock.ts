/**
 * A directory lock that only users with write access to the directory can hold.
 *
 * Each contender creates a file named after its process, and wins if it then sees none from another live
 * process. A crash therefore leaves no stale lock. The lock doesn't work across containers or machines.
 */
import { hash, randomInt, randomUUID } from "node:crypto";
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { realpath } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Problem } from "../../process/problem.ts";
import { hasExited, THIS_PROCESS } from "../../process/proc.ts";
import { sentence } from "../../process/sentence.ts";
import { describeError } from "../../process/system-error.ts";
import { lockOneOf } from "../../worker-sim/machine/locks.ts";
import { asOwnerOf } from "./ownership.ts";

/** The maximum random retry delay. Simultaneous contenders both back off, so the jitter breaks the tie. */
const RETRY_DELAY_MS_MAX = 100;
const WAIT_MS = 500;
const READ_ONLY: readonly unknown[] = ["EACCES", "EPERM", "EROFS"];

interface DirectoryLock {
  readonly folder: string;
  readonly name: string;
  /** The error message to use if another process holds the lock. */
  readonly busy: string;
  readonly wait_ms?: number;
}

function remove(path: string): void {
  try {
    rmSync(path);
  } catch {
    // A leftover lock file is harmless, because it is ignored once its process has exited.
  }
}

function take(directory: string, prefix: string, own: string): "taken" | "busy" | "read-only" {
  try {
    writeFileSync(join(directory, own), "", { flag: "wx", mode: 0o600 });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (READ_ONLY.includes(code)) return "read-only";
    throw new Problem(sentence(describeError(error, directory)));
  }
  for (const other of readdirSync(directory).filter((name) => name.startsWith(prefix) && name !== own)) {
    const isAlive = hasExited(other.split("_")[1] ?? "") === false;
    remove(join(directory, isAlive ? own : other));
    if (isAlive) return "busy";
  }
  return "taken";
}

/** Acquires the lock, and returns a function that releases it. */
async function acquire({ folder, name, busy, wait_ms = WAIT_MS }: DirectoryLock): Promise<() => unknown> {
  const prefix = `.troika-${name}-lock_`;
  const own = `${prefix}${THIS_PROCESS}_${randomUUID()}`;
  const deadline = performance.now() + wait_ms;
  function onWait(): void {
    if (performance.now() > deadline) throw new Problem(busy);
  }
  for (;;) {
    const outcome = await asOwnerOf(folder, () => take(folder, prefix, own));
    if (outcome === "taken") return () => asOwnerOf(folder, () => remove(join(folder, own)));
    if (outcome === "read-only") {
      // We can't create a lock file in a read-only directory, but we still need a lock, because a writable
      // file may be mounted into it. Fall back to a machine-wide lock, which any local user can acquire.
      const id = hash("sha256", await realpath(folder).catch(() => folder));
      return lockOneOf([`${name}-${id}`], new AbortController().signal, { onWait });
    }
    onWait();
    await sleep(randomInt(RETRY_DELAY_MS_MAX));
  }
}

export async function withDirectoryLock<Result>(
  lock: DirectoryLock,
  work: () => Promise<Result>,
): Promise<Result> {
  const release = await acquire(lock);
  return work().finally(release);
}
