/**
 * A lock file that allows only one launcher per state directory. It records the holder's PID and start time,
 * so that we can detect a stale lock even if the PID has been reused. Other commands read it to find the
 * running cluster.
 */
import { linkSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Problem } from "./problem.ts";
import { isAlive, statOf } from "./proc.ts";

export interface Running {
  readonly router_url: string;
  readonly members: readonly { readonly name: string; readonly url: string }[];
  readonly log_directory: string;
  /** The certificate that clients must trust, if the cluster uses HTTPS. */
  readonly certificate?: string | undefined;
}

interface LockContents extends Running {
  readonly v: 1;
  readonly pid: number;
  /** Start time of the process in clock ticks since boot. Only on Linux. */
  readonly started?: string;
}

export interface Lock {
  /** Whether we replaced a stale lock left by a launcher that is no longer running. */
  readonly takenOver: boolean;
  release(): void;
}

function lockFile(directory: string): string {
  return join(directory, "lock.json");
}

/**
 * Reads the lock file with minimal validation, since only a launcher writes it. Nearly every command reads
 * it, and loading a schema would double the command's running time.
 */
function readLock(file: string): LockContents | undefined {
  try {
    const held = JSON.parse(readFileSync(file, "utf8")) as LockContents;
    return held.v === 1 && Number.isInteger(held.pid) && held.pid > 0 ? held : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the cluster that is running in this state directory, if any. */
export function runningCluster(directory: string): (Running & { readonly pid: number }) | undefined {
  const held = readLock(lockFile(directory));
  return held !== undefined && isAlive(held.pid, held.started) ? held : undefined;
}

/**
 * Acquires the lock on a state directory, replacing a stale lock if necessary.
 *
 * @throws {Problem} If another launcher holds the lock.
 */
export function acquireLock(directory: string, running: Running): Lock {
  mkdirSync(directory, { recursive: true });
  const file = lockFile(directory);
  const own = `${file}.${process.pid}`;
  const started = statOf(process.pid)?.started;
  writeFileSync(
    own,
    JSON.stringify({ v: 1, pid: process.pid, ...(started === undefined ? {} : { started }), ...running }),
  );
  let takenOver = false;
  try {
    for (let attempt = 0; ; attempt++) {
      try {
        // Creating a link is atomic, so other processes never see an incomplete lock.
        linkSync(own, file);
        break;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
      }
      const held = readLock(file);
      if ((held !== undefined && isAlive(held.pid, held.started)) || attempt === 3) {
        throw new Problem(
          `A cluster is already running on ${directory} (process ${held?.pid ?? "unknown"}, ${held?.router_url ?? "address unknown"}). Stop it with Ctrl-C or \`kill ${held?.pid ?? ""}\` first.`,
        );
      }
      // Another launcher may have just replaced the stale lock with its own. So instead of deleting the file
      // directly, we rename it, check it again, and put it back if its holder is alive.
      try {
        renameSync(file, `${own}.stale`);
        const moved = readLock(`${own}.stale`);
        if (moved !== undefined && isAlive(moved.pid, moved.started)) linkSync(`${own}.stale`, file);
        else takenOver = true;
        rmSync(`${own}.stale`, { force: true });
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
      }
    }
  } finally {
    rmSync(own, { force: true });
  }
  return {
    takenOver,
    release() {
      if (readLock(file)?.pid === process.pid) rmSync(file, { force: true });
    },
  };
}
