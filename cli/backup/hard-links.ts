/**
 * Shares files between backup generations through hard links, which is safe because objects are immutable.
 * Falls back to copying if the file system doesn't support them.
 */
import { constants, createReadStream, linkSync, lstatSync, mkdirSync, readdirSync } from "node:fs";
import { copyFile } from "node:fs/promises";
import { join } from "node:path";
import { finished } from "node:stream/promises";
import { flush } from "../../process/files/flush.ts";
import { warn } from "../terminal/output.ts";
import { isPart, removeTree, yieldSometimes } from "./file-copy.ts";

/** How many fsyncs to run concurrently. The disk can complete several of them with a single flush. */
const CONCURRENT_SYNCS = 16;

export const isDirectory = (path: string): boolean =>
  lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === true;

function isSameFile(one: string, other: string): boolean {
  const [a, b] = [one, other].map((path) => lstatSync(path, { bigint: true, throwIfNoEntry: false }));
  // Check the link count too, because a network share without hard links may report the same inode for every
  // file.
  return a?.isFile() === true && a.nlink > 1 && a.ino === b?.ino && a.size === b.size;
}

/** Checks whether two directories contain hard links to the same parts. */
export function sharesParts(one: string, other: string): boolean {
  const parts = readdirSync(one);
  return (
    parts.length === readdirSync(other).length &&
    parts.every((part) => isSameFile(`${one}/${part}`, `${other}/${part}`))
  );
}

const directoriesIn = (parent: string): ReadonlySet<string> =>
  new Set(
    readdirSync(parent, { withFileTypes: true }).flatMap((entry) => (entry.isDirectory() ? entry.name : [])),
  );

/**
 * Makes `to` contain exactly the listed files of `from`. Existing links are reused without an fsync, so they
 * must already be durable.
 */
export async function duplicateFiles(from: string, to: string, fileIds: readonly string[]): Promise<void> {
  const [present, reusable] = [directoriesIn(from), directoriesIn(to)];
  const missing = new Set(fileIds.filter((fileId) => present.has(fileId)));
  for (const name of readdirSync(to)) {
    await yieldSometimes();
    if (missing.has(name) && reusable.has(name) && sharesParts(`${from}/${name}`, `${to}/${name}`))
      missing.delete(name);
    else await removeTree(join(to, name));
  }
  for (const name of missing) {
    await yieldSometimes();
    mkdirSync(join(to, name), { mode: 0o700 });
    for (const part of readdirSync(join(from, name), { withFileTypes: true }))
      if (isPart(part)) await duplicate(join(from, name, part.name), join(to, name, part.name));
  }
  await flush(to);
  const unsynced = missing.values();
  async function syncEach(): Promise<void> {
    for (const name of unsynced) await flush(join(to, name));
  }
  await Promise.all(Array.from({ length: CONCURRENT_SYNCS }, syncEach));
}

function hasBadBlock(path: string): Promise<boolean> {
  return finished(createReadStream(path).resume()).then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === "EIO",
  );
}

export async function duplicate(from: string, to: string): Promise<void> {
  try {
    linkSync(from, to);
  } catch {
    try {
      await copyFile(from, to, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
    } catch (error) {
      // Confirm that the source is unreadable before skipping it. A failed write also reports EIO, and the
      // source will be deleted afterward.
      if ((error as NodeJS.ErrnoException).code !== "EIO" || !(await hasBadBlock(from))) throw error;
      return warn(`${from} can't be read, so it is missing from its generation. Check the backup disk`);
    }
    await flush(to);
  }
}
