/** Room for downloads below the limit of an artefact cache: the least recently used files go first, never one in use. */
import type { Stats } from "node:fs";
import { chmod, mkdir, readdir, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { hasExited } from "../../process/proc.ts";
import { ArtifactProblem } from "./problem.ts";

/** How often a pool shows that it still uses its files and downloads. */
export const TOUCH_MS = 10_000;
/** Enough for a process that was stopped for a moment. */
const STALE_MS = 90_000;

export interface Entry {
  readonly name: string;
  readonly path: string;
  readonly size: number;
  readonly mtimeMs: number;
  readonly atimeMs: number;
  /** More than one: a pool holds the file. */
  readonly nlink: number;
}

export async function statOf(path: string): Promise<Stats | undefined> {
  try {
    return await stat(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

/** Only this user can look into it, also if it was there before. */
export async function privateDirectory(path: string): Promise<void> {
  await mkdir(path, { recursive: true, mode: 0o700 });
  await chmod(path, 0o700).catch((error: NodeJS.ErrnoException) => {
    // A mounted volume can belong to another user, or have no modes.
    if (error.code !== "EPERM" && error.code !== "ENOTSUP") throw error;
  });
}

export async function entries(directory: string, names?: RegExp): Promise<Entry[]> {
  const found: Entry[] = [];
  for (const name of await readdir(directory)) {
    if (names?.test(name) === false) continue;
    const path = join(directory, name);
    // Another pool may remove it at any time.
    const stats = await statOf(path);
    if (stats === undefined) continue;
    const { size, mtimeMs, atimeMs, nlink } = stats;
    found.push({ name, path, size, mtimeMs, atimeMs, nlink });
  }
  return found;
}

/** Whether the pool that this belongs to has ended. */
export function isStale({ mtimeMs }: Pick<Entry, "mtimeMs">): boolean {
  return Date.now() - mtimeMs > STALE_MS;
}

/** What pools have left that ended without a chance to tidy up. */
export async function removeStale(directory: string): Promise<void> {
  for (const holder of await entries(join(directory, "held"))) {
    if (hasExited(holder.name) ?? isStale(holder))
      await rm(holder.path, { recursive: true, force: true }).catch(() => {});
  }
}

/** @throws {ArtifactProblem} when files in use leave less than `bytes`. */
export async function makeRoom(
  directory: string,
  bytes_max: number,
  bytes: number,
  url: string,
): Promise<void> {
  await removeStale(directory);
  const files = await entries(join(directory, "files"));
  const parts = await entries(join(directory, "parts"));
  let used = [...files, ...parts].reduce((sum, { size }) => sum + size, 0);
  const unused = [...files.filter(({ nlink }) => nlink === 1), ...parts.filter(isStale)];
  for (const { path, size } of unused.sort((a, b) => a.atimeMs - b.atimeMs)) {
    if (used + bytes <= bytes_max) return;
    await rm(path, { force: true });
    used -= size;
  }
  if (used + bytes <= bytes_max) return;
  const gb = (count: number) => `${(count / 1e9).toFixed(1)} GB`;
  throw new ArtifactProblem(
    url,
    `no room for ${gb(bytes)}: files in use take ${gb(used)} of ${gb(bytes_max)}. Raise ARTIFACTS_GB, or set CIRCUITS to fewer circuits.`,
  );
}
