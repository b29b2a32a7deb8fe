/**
 * A lease that lets only one backup at a time modify a directory, even if several machines share it.
 *
 * Each contender creates a lease file, and wins if it then sees no others. The holder grows its file as a
 * heartbeat, and contenders delete any file that stops growing. This avoids comparing clocks between
 * machines.
 */
import { hash, randomInt, randomUUID } from "node:crypto";
import {
  closeSync,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import { Problem } from "../../process/problem.ts";
import { hasExited, THIS_PROCESS } from "../../process/proc.ts";
import { withDirectoryLock } from "../system/directory-lock.ts";
import { withProgress } from "../terminal/progress.ts";

const PREFIX = ".troika-backup-lease_";
const HEARTBEAT_MS = 1_000;
const LEASE_TIMEOUT_MS = 60_000;
const RETRY_DELAY_MS_MAX = 1_000;

/**
 * The heartbeat script. It runs in its own thread, because one call to a slow network share can block the
 * main thread for minutes. It uses truncate, which works on a full disk and never recreates the file.
 *
 * If heartbeats keep failing, another machine may take over the lease, which {@link RequireLease} detects.
 */
const HEARTBEAT = `
  const [{ truncateSync }, { workerData }] = ["fs", "worker_threads"].map(process.getBuiltinModule);
  let size = 0;
  setInterval(() => { try { truncateSync(workerData, ++size); } catch {} }, ${HEARTBEAT_MS});`;

/**
 * Checks that we still hold the lease.
 * @throws {Problem} If another machine took it over because we missed too many heartbeats.
 */
export type RequireLease = () => void;

/** Identifies this machine by its boot ID, since machines cloned from one image can share a hostname. */
function bootId(): string {
  try {
    return hash("sha256", readFileSync("/proc/sys/kernel/random/boot_id")).slice(0, 8);
  } catch {
    return "unknown";
  }
}

/**
 * Returns a file's size, or undefined if it is gone. We open the file to make NFS contact the server, because
 * a plain `stat` may be cached.
 */
function currentSize(path: string): number | undefined {
  try {
    const descriptor = openSync(path, "r");
    try {
      return fstatSync(descriptor).size;
    } finally {
      closeSync(descriptor);
    }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "EACCES") return statSync(path, { throwIfNoEntry: false })?.size;
    if (code === "ENOENT" || code === "ESTALE") return undefined;
    throw error;
  }
}

/** Waits until we hold the lease, and returns the path of our lease file. */
async function acquire(directory: string): Promise<string> {
  const boot = bootId();
  const seen = new Map<string, { readonly size: number; readonly since: number }>();
  function isAlive(name: string): boolean {
    const [, holderBoot, holderProcess = ""] = name.split("_");
    const size = currentSize(join(directory, name));
    if (size === undefined) return false;
    if (seen.get(name)?.size !== size) seen.set(name, { size, since: performance.now() });
    const isExpired = performance.now() - (seen.get(name)?.since ?? 0) > LEASE_TIMEOUT_MS;
    if (!isExpired && !(holderBoot === boot && hasExited(holderProcess))) return true;
    rmSync(join(directory, name), { force: true });
    return false;
  }
  const hasOthers = (own?: string): boolean =>
    readdirSync(directory).filter((name) => name.startsWith(PREFIX) && name !== own && isAlive(name)).length >
    0;
  for (; ; await sleep(randomInt(RETRY_DELAY_MS_MAX))) {
    if (hasOthers()) continue;
    const own = `${PREFIX}${boot}_${THIS_PROCESS}_${randomUUID()}`;
    writeFileSync(join(directory, own), "", { flag: "wx", mode: 0o600 });
    if (!hasOthers(own)) return join(directory, own);
    rmSync(join(directory, own), { force: true });
  }
}

/**
 * Runs `work` while holding the lease. Fails if another backup is running on this machine, but waits for one
 * on another machine, because all hosts start their nightly jobs at the same time.
 */
export function withLease(
  directory: string,
  work: (requireLease: RequireLease) => Promise<void>,
): Promise<void> {
  // Also take the local lock, which excludes other runs on this machine without any delay.
  const lock = {
    folder: directory,
    name: "backup",
    busy: `Another backup to ${directory} is already running.`,
  };
  return withDirectoryLock(lock, async () => {
    const path = await withProgress(`Waiting for another machine's backup to ${directory}`, () =>
      acquire(directory),
    );
    const heartbeat = new Worker(HEARTBEAT, { eval: true, execArgv: [], workerData: path });
    function requireLease(): void {
      if (currentSize(path) !== undefined) return;
      throw new Problem(
        `The backup stopped because ${directory} is gone, or another machine has taken over while this one couldn't reach it. Run the backup again.`,
      );
    }
    try {
      await work(requireLease);
    } catch (error) {
      requireLease();
      throw error;
    } finally {
      await heartbeat.terminate();
      rmSync(path, { force: true });
    }
  });
}
