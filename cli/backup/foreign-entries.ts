/**
 * Moves other people's files out of a directory before a backup deletes or replaces it. An entry counts as
 * ours only if its name and type match the backup layout at that depth.
 */
import { type Dirent, lstatSync, readdirSync } from "node:fs";
import { rename } from "node:fs/promises";
import { basename, join } from "node:path";
import { warn } from "../terminal/output.ts";
import { isPart, UUID, yieldSometimes } from "./file-copy.ts";
import { BACKUP_ENTRIES } from "./generations.ts";

/**
 * Classifies a directory entry. Returns true for one of the backup's files, false for a foreign entry, or a
 * nested layout for one of the backup's subdirectories.
 */
type Layout = (entry: Dirent) => Layout | boolean;

export const FILES_LAYOUT: Layout = (entry) => entry.isDirectory() && UUID.test(entry.name) && isPart;
export const BACKUP_LAYOUT: Layout = (entry) =>
  entry.name === "files"
    ? entry.isDirectory() && FILES_LAYOUT
    : entry.isFile() && BACKUP_ENTRIES.includes(entry.name);

/**
 * Recognizes the metadata that file managers and NAS systems add to directories. It only describes other
 * entries, so we delete it along with them.
 */
export const isMetadata = (name: string, isDirectory = false): boolean =>
  [".DS_Store", "@eaDir", "Thumbs.db"].includes(name) || (name.startsWith("._") && !isDirectory);

/** Most file systems limit names to 255 bytes, and we need some of those for the prefix. */
const NAME_BYTES_MAX = 200;

/** Renames `path` to an unused name that starts with `prefix`. A rename also works on a full disk. */
export async function moveAside(path: string, prefix: string): Promise<void> {
  const name = Buffer.byteLength(basename(path)) > NAME_BYTES_MAX ? "long-name" : basename(path);
  let destination = `${prefix}.${name}`;
  for (let nth = 2; lstatSync(destination, { throwIfNoEntry: false }); nth++)
    destination = `${prefix}.${nth}.${name}`;
  await rename(path, destination);
  warn(`${path} isn't part of the backup, so it was moved to ${destination}`);
}

/**
 * Recursively moves anything that doesn't match `layout` out of `directory` and into its parent. Doesn't
 * follow symlinks.
 */
export async function rescueForeignEntries(
  directory: string,
  layout: Layout,
  prefix = directory,
): Promise<void> {
  await yieldSometimes();
  for (const entry of readdirSync(directory, { withFileTypes: true })) {
    const [path, own] = [join(directory, entry.name), layout(entry)];
    if (typeof own === "function") await rescueForeignEntries(path, own, prefix);
    else if (!own && !isMetadata(entry.name, entry.isDirectory())) await moveAside(path, prefix);
  }
}
