/** Estimates how much disk space a backup needs, and how much a deletion frees. */
import { existsSync, linkSync, lstatSync, readdirSync, rmSync, statfsSync } from "node:fs";
import { join } from "node:path";
import { isDiskFull } from "../../process/system-error.ts";
import { partLength } from "../../src/state-machine/file-records.ts";
import type { Contents } from "./export-file.ts";
import { NotCopied, partPath, sizeOf } from "./file-copy.ts";
import { HostNeedsSpace, hostReserveIn } from "./host-reserve.ts";
import type { LastBackup } from "./last-backup.ts";
import { TRASH } from "./scratch.ts";

/** Extra blocks for the manifest, the settings file and directory growth. */
const OVERHEAD_BLOCKS = 16;

export function mayBeOutOfSpace(error: unknown): boolean {
  return error instanceof HostNeedsSpace || error instanceof NotCopied || isDiskFull(error);
}

export function freeBytes(directory: string): number {
  const { bfree, bsize } = statfsSync(directory);
  return bfree * bsize;
}

export function fits(directory: string, bytes: number): boolean {
  const { bavail, bsize } = statfsSync(directory);
  try {
    hostReserveIn(directory)(bytes);
  } catch (error) {
    if (error instanceof HostNeedsSpace) return false;
    throw error;
  }
  return bytes <= bavail * bsize;
}

/**
 * Returns a function that computes how many bytes deleting a path would free, assuming that the paths from
 * earlier calls are deleted too. A file's size is counted only when its last hard link is reached.
 */
export function deletionCounter(): (path: string) => number {
  const links = new Map<bigint, bigint>();
  return function freedBy(path: string): number {
    const stats = lstatSync(path, { bigint: true });
    const bytes = Number(stats.blocks) * 512;
    if (stats.isDirectory())
      return readdirSync(path).reduce((sum, name) => sum + freedBy(join(path, name)), bytes);
    links.set(stats.ino, (links.get(stats.ino) ?? 0n) + 1n);
    return links.get(stats.ino) === stats.nlink ? bytes : 0;
  };
}

function hasHardLinks(directory: string, file: string): boolean {
  const probe = join(directory, TRASH);
  try {
    linkSync(file, probe);
    rmSync(probe);
    return true;
  } catch (error) {
    return isDiskFull(error);
  }
}

/** The additional space that the last backup occupies when it becomes a generation. */
export function bytesToKeep(directory: string, { path, file_ids }: LastBackup): number {
  const hasLinks = path !== undefined && hasHardLinks(directory, path);
  const bytesOf = (entry: string): number => {
    const stats = lstatSync(entry);
    if (!stats.isDirectory()) return hasLinks ? 0 : stats.blocks * 512;
    return readdirSync(entry).reduce((sum, name) => sum + bytesOf(join(entry, name)), stats.blocks * 512);
  };
  const entries = [
    ...(path === undefined ? [] : [path]),
    ...file_ids.map((fileId) => join(directory, "files", fileId)),
  ];
  return entries.filter(existsSync).reduce((sum, entry) => sum + bytesOf(entry), 0);
}

export function bytesToSave(directory: string, { bytes, files }: Contents): number {
  const { bsize } = statfsSync(directory);
  let blocks = OVERHEAD_BLOCKS + Math.ceil(bytes / bsize);
  for (const file of files) {
    const missing = [...file.parts.keys()].filter(
      (part) => sizeOf(partPath(join(directory, "files"), file, part)) !== partLength(file, part),
    );
    for (const part of missing) blocks += Math.ceil(partLength(file, part) / bsize);
    if (missing.length > 0) blocks++;
  }
  return blocks * bsize;
}
