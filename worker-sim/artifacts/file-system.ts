/** Lists directories and measures disks, while other pools may be changing the same files. */
import type { Stats } from "node:fs";
import { chmod, lstat, mkdir, readdir, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { ignoreMissing } from "../../process/system-error.ts";

export interface Entry extends Stats {
  readonly name: string;
  readonly path: string;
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
