/**
 * Evicts cached files so that a download fits both on the disk and within the cache's size limit. Derived
 * files are evicted first, followed by the least recently used. A file that is in use is never deleted.
 */
import type { Stats } from "node:fs";
import { chmod, lstat, mkdir, readdir, rm, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { hasExited } from "../../process/proc.ts";
import { ArtifactProblem } from "./problem.ts";

/** How often a pool touches its directory and its partial downloads, to show that they are still in use. */
export const TOUCH_MS = 10_000;
/**
 * Anything that hasn't been touched for this long is considered abandoned. This allows for a process that was
 * briefly suspended.
 */
const STALE_MS = 90_000;

/** The file name prefix for data that a pool has computed from a circuit file. */
export const DERIVED_PREFIX = "derived-";

/**
 * A derived file is saved only if this much disk space remains free, because we can't always predict how much
 * a proof will write.
 */
const MARGIN_BYTES = 1e9;

export interface Entry extends Stats {
  readonly name: string;
  readonly path: string;
}

export function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== "ENOENT") throw error;
}

export function statOf(path: string): Promise<Stats | undefined> {
  return stat(path).catch(ignoreMissing);
}

/** Creates a directory that only this user can access, or restricts its permissions if it already exists. */
export async function privateDirectory(path: string): Promise<void> {
  await mkdir(path, { recursive: true, mode: 0o700 });
  await chmod(path, 0o700).catch((error: NodeJS.ErrnoException) => {
    // A mounted volume may belong to another user, or may not support permissions.
    if (error.code !== "EPERM" && error.code !== "ENOTSUP") throw error;
  });
}

export async function entries(directory: string, names?: RegExp): Promise<Entry[]> {
  const found: Entry[] = [];
  for (const name of await readdir(directory)) {
    if (names?.test(name) === false) continue;
    const path = join(directory, name);
    // Another pool may have removed the file since we listed the directory.
    const stats = await statOf(path);
    if (stats !== undefined) found.push(Object.assign(stats, { name, path }));
  }
  return found;
}

/** Whether the pool that owns this file or directory has stopped touching it, and has presumably exited. */
export function isStale({ mtimeMs }: Pick<Entry, "mtimeMs">): boolean {
  return Date.now() - mtimeMs > STALE_MS;
}

/** Removes the directories of pools that exited without cleaning up. */
export async function removeStale(directory: string): Promise<void> {
  for (const holder of await entries(join(directory, "held"))) {
    if (hasExited(holder.name) ?? isStale(holder))
      await rm(holder.path, { recursive: true, force: true }).catch(() => {});
  }
}

/** Returns the free space on the disk that contains `directory`. */
export async function freeBytes(directory: string): Promise<number> {
  const disk = await statfs(directory).catch(() => undefined);
  // Some network and FUSE file systems report no size at all.
  return disk === undefined || disk.blocks === 0 ? Infinity : disk.bavail * disk.bsize;
}

/** Returns the total size of the disk that contains `directory`. */
export async function diskBytes(directory: string): Promise<number> {
  const { blocks, bsize } = await statfs(directory);
  return blocks * bsize;
}

export function isFull(error: unknown): boolean {
  return ["ENOSPC", "EDQUOT"].includes(Object(error).code);
}

/**
 * Returns a directory's disk usage, counting hard-linked files once. It is safe to call while a program is
 * changing the files.
 */
export async function bytesIn(directory: string): Promise<number> {
  const sizes = new Map<bigint, number>();
  const left = [directory];
  for (let next = left.pop(); next !== undefined; next = left.pop()) {
    for (const name of await readdir(next).catch(() => [])) {
      const found = await lstat(join(next, name), { bigint: true }).catch(() => undefined);
      if (found?.isDirectory()) left.push(join(next, name));
      else if (found !== undefined) sizes.set(found.ino, 512 * Number(found.blocks));
    }
  }
  return [...sizes.values()].reduce((sum, size) => sum + size, 0);
}

const formatSize = (bytes: number): string =>
  bytes < 1e8 ? `${(bytes / 1e6).toFixed(1)} MB` : `${(bytes / 1e9).toFixed(1)} GB`;

export interface SpaceRequest {
  readonly url: string;
  readonly bytes: number;
  /** The bytes that other downloads have yet to write. */
  readonly promised: number;
  /**
   * The cache's size limit. Pass Infinity for a task's input, because the limit applies only to circuit
   * files.
   */
  readonly bytes_max: number;
}

type Files = readonly { readonly sha256: string; readonly bytes: number }[];

/** A snapshot of the cache's contents and available space. */
export interface CacheSpace {
  /** Returns how many bytes of these files aren't cached yet. */
  absent(files: Files): number;
  /**
   * Returns how many bytes must be freed for all of these files to fit. The result is zero or negative if
   * they already fit.
   */
  lacking(files: Files): number;
}

const sum = (all: readonly Entry[]): number => all.reduce((total, entry) => total + entry.size, 0);

/**
 * Whether no pool is using the file. Pools pin files with hard links, so an unused file has exactly one link.
 */
const isUnused = ({ nlink }: Entry): boolean => nlink === 1;

/**
 * Takes a snapshot of the cache. An unreadable directory is treated as empty, and the first download reports
 * the error.
 */
export async function measureCacheSpace(directory: string, bytesMax: number): Promise<CacheSpace> {
  const files = await entries(join(directory, "files")).catch(() => []);
  const parts = await entries(join(directory, "parts")).catch(() => []);
  const inUse = [...files.filter((file) => !isUnused(file)), ...parts.filter((part) => !isStale(part))];
  const spare = sum([...files, ...parts]) - sum(inUse);
  const available = Math.min(bytesMax - sum(inUse), (await freeBytes(directory)) + spare);
  function missingFrom(present: readonly Entry[]): (wanted: Files) => number {
    const sizes = new Map(present.map(({ name, size }) => [name.split(".")[0], size]));
    return (wanted) => {
      const missing = new Map(wanted.map(({ sha256, bytes }) => [sha256, bytes - (sizes.get(sha256) ?? 0)]));
      return [...missing.values()].reduce((total, bytes) => total + bytes, 0);
    };
  }
  const unheld = missingFrom(inUse);
  return { absent: missingFrom(files), lacking: (wanted) => unheld(wanted) - Math.max(0, available) };
}

/**
 * Whether a file fits within the cache's limit and leaves `MARGIN_BYTES` of the disk free, without evicting
 * anything.
 */
export async function fitsWithoutEviction(
  directory: string,
  { bytes, promised, bytes_max }: Omit<SpaceRequest, "url">,
): Promise<boolean> {
  const stored = sum([
    ...(await entries(join(directory, "files"))),
    ...(await entries(join(directory, "parts"))),
  ]);
  return (
    stored + bytes + promised <= bytes_max && bytes + promised + MARGIN_BYTES <= (await freeBytes(directory))
  );
}

/** Evicts unused files until the download fits. If it can't fit, evicts nothing and returns the error. */
export async function evictToFit(
  directory: string,
  { url, bytes, promised, bytes_max }: SpaceRequest,
): Promise<ArtifactProblem | undefined> {
  await removeStale(directory);
  const files = await entries(join(directory, "files"));
  const parts = await entries(join(directory, "parts"));
  const unused = [...files.filter(isUnused), ...parts.filter(isStale)];
  const [stored, spare] = [sum([...files, ...parts]), sum(unused)];
  const free = (await freeBytes(directory)) - promised;
  const noSpaceError = (why: string) =>
    new ArtifactProblem(url, `not enough space for ${formatSize(bytes)}: ${why}.`, { isDiskError: true });
  if (stored - spare + bytes > bytes_max)
    return noSpaceError(
      `files in use take up ${formatSize(stored - spare)} of ${formatSize(bytes_max)}. Raise ARTIFACTS_GB, or set CIRCUITS to fewer circuits`,
    );
  if (bytes > free + spare)
    return noSpaceError(
      `the disk has ${formatSize(Math.max(0, free + spare))} left. Free up space, or set ARTIFACTS_DIR to another disk`,
    );
  let excess = Math.max(stored + bytes - bytes_max, bytes - free);
  const rank = ({ name }: Entry) => (name.startsWith(DERIVED_PREFIX) ? 0 : 1);
  for (const entry of unused.sort((a, b) => rank(a) - rank(b) || a.atimeMs - b.atimeMs)) {
    if (excess <= 0) break;
    await rm(entry.path, { force: true });
    excess -= entry.size;
  }
  return undefined;
}
