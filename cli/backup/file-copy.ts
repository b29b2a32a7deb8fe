/**
 * Maintains a backup's copy of the file store. The copy has the same layout as the bucket, so it can be
 * restored unchanged.
 */

import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { type Dirent, lstatSync, readdirSync, readFileSync, rmdirSync, rmSync, statSync } from "node:fs";
import { open, readdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setImmediate, setTimeout as sleep } from "node:timers/promises";
import { flush } from "../../process/files/flush.ts";
import { Problem } from "../../process/problem.ts";
import { describeError } from "../../process/system-error.ts";
import { hasCode } from "../../src/client/errors.ts";
import type { Client } from "../../src/client/index.ts";
import { type FileRecord, partLength } from "../../src/state-machine/file-records.ts";
import { megabytes } from "../../src/util/bytes.ts";
import { chunksIn } from "../system/chunks.ts";
import { withProgress } from "../terminal/progress.ts";
import type { RequireSpace } from "./host-reserve.ts";

const SPACE_CHECK_MS = 200;
const PROBE_RETRY_MS = 2_000;
const CONCURRENT_FILES = 4;
const YIELD_MS = 50;
export const SMALL_BYTES = 2 ** 18;
export const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
/**
 * Matches a part's file name: its number and a random tag, plus the suffix that rclone adds while copying.
 */
const PART = /^\d+\.[0-9a-f]{16}(?:\.\w+\.partial)?$/;

/**
 * Copies the bucket's files with rclone, which prints its own errors. We ignore its exit code, because it
 * also fails when the cluster deletes an object during the copy. {@link requireCopied} checks the result
 * instead.
 */
export async function copyFiles(from: string, directory: string, requireSpace: RequireSpace): Promise<void> {
  // Skip existing files, so that an object that was truncated in the store can't overwrite a good copy.
  // Objects are immutable, and the backup verifies their hashes afterward.
  const rclone = spawn("rclone", ["copy", "--ignore-existing", "--", from, directory], {
    stdio: ["ignore", 2, 2],
  });
  const exited = once(rclone, "exit").catch((error: Error) => {
    throw new Problem(`--files-from requires rclone on your PATH (${describeError(error)}).`);
  });
  try {
    while (!(await Promise.race([exited, sleep(SPACE_CHECK_MS)]))) requireSpace(0);
  } catch (error) {
    rclone.kill();
    await exited;
    throw error;
  }
}

export function partName({ parts }: FileRecord, part: number): string {
  return `${part}.${parts[part]}`;
}

export function partPath(directory: string, file: FileRecord, part: number): string {
  return join(directory, file.file_id, partName(file, part));
}

let yieldedAt = 0;

/**
 * Yields to the event loop at most once every YIELD_MS. We use synchronous I/O for small files because it is
 * much cheaper, but it would otherwise starve timers and sockets.
 */
export async function yieldSometimes(): Promise<void> {
  if (performance.now() - yieldedAt < YIELD_MS) return;
  await setImmediate();
  yieldedAt = performance.now();
}

/** Returns a part's size on disk, or undefined if it doesn't exist. */
export function sizeOf(path: string): number | undefined {
  try {
    const stats = statSync(path);
    return stats.isFile() ? stats.size : undefined;
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes((error as NodeJS.ErrnoException).code ?? "")) return undefined;
    throw error;
  }
}

async function* chunksAt(path: string): AsyncGenerator<Uint8Array> {
  const file = await open(path);
  try {
    yield* chunksIn(file);
  } finally {
    await file.close();
  }
}

export type Defect = "missing" | "cut" | "damaged";

/** Rewords a defect for human-readable output. `backup --verify --json` prints the raw value. */
export const defectText = (defect: string): string => defect.replace(/\bcut\b/, "truncated");

/**
 * Checks a file's copy against the size and hash in its record, and returns the defect, if any. Permission
 * errors are thrown, because the copy may still be intact.
 * @param onChunk Called with each piece of the contents, which is valid only during the call.
 */
export async function findDefect(
  directory: string,
  file: FileRecord,
  onChunk?: (bytes: Uint8Array, part: number) => void,
): Promise<Defect | undefined> {
  await yieldSometimes();
  const paths = file.parts.map((_, part) => partPath(directory, file, part));
  const fileHash = createHash("sha256");
  try {
    const sizes = paths.map(sizeOf);
    if (sizes.some((size, part) => size !== partLength(file, part)))
      return sizes.every((size) => size === undefined) ? "missing" : "cut";
    for (const [part, path] of paths.entries())
      for await (const bytes of file.bytes <= SMALL_BYTES ? [readFileSync(path)] : chunksAt(path)) {
        fileHash.update(bytes);
        onChunk?.(bytes, part);
      }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT") return "missing";
    // EIO is how a disk reports a bad block.
    if (code === "EIO") return "damaged";
    throw error;
  }
  return fileHash.digest("hex") === file.sha256 ? undefined : "damaged";
}

export interface Transfer {
  /** Aborted when another file's transfer fails. */
  readonly signal: AbortSignal;
  readonly count: (bytes: number) => void;
  readonly onTrouble: (reason: string) => void;
}

/**
 * Transfers files with limited concurrency and a single progress line. If one fails, waits for the others to
 * stop and rejects with the first error.
 */
export async function transferEach<Item extends { readonly bytes: number }>(
  what: string,
  files: readonly Item[],
  work: (file: Item, transfer: Transfer) => Promise<void>,
): Promise<void> {
  const total = megabytes(files.reduce((sum, { bytes }) => sum + bytes, 0));
  const failed = new AbortController();
  const left = files.values();
  let done = 0;
  await withProgress(what, async (report) => {
    const transfer: Transfer = {
      signal: failed.signal,
      count(bytes) {
        done += bytes;
        report(`${megabytes(done)} of ${total}`);
      },
      onTrouble: (reason) => report(`waiting because ${reason}`),
    };
    const takeFiles = async (): Promise<void> => {
      for (const file of left) if (!failed.signal.aborted) await work(file, transfer);
    };
    await Promise.all(
      Array.from({ length: CONCURRENT_FILES }, () => takeFiles().catch((error) => failed.abort(error))),
    );
  });
  failed.signal.throwIfAborted();
}

/** Whether the cluster serves the byte at `offset`. Returns undefined if it can't say. */
async function isServed({ files }: Client, fileId: string, offset: number): Promise<boolean | undefined> {
  try {
    for await (const _ of files.read(fileId, { offset, retry_for_ms: PROBE_RETRY_MS })) break;
    return true;
  } catch (error) {
    return hasCode(error, "file-not-found", "file-lost") ? false : undefined;
  }
}

/**
 * Thrown when rclone didn't copy a file. Its exit code doesn't tell us why, so callers assume that the disk
 * may be full.
 */
export class NotCopied extends Problem {}

/**
 * Checks that rclone copied every file, and fsyncs the copies, which rclone doesn't do. Files that the
 * cluster has deleted since the export may be missing.
 * @throws {NotCopied} If a file is missing although the cluster still serves it.
 */
export async function requireCopied(
  client: Client,
  directory: string,
  files: readonly FileRecord[],
): Promise<void> {
  const advice = `See rclone's errors above, if any. --files-from must point to the files directory in the cluster's bucket, and ${directory} needs enough disk space.`;
  let isStoreFailing = false;
  for (const file of files) {
    const paths = file.parts.map((_, part) => partPath(directory, file, part));
    const gap = paths.findIndex((path) => sizeOf(path) === undefined);
    if (gap < 0) for (const path of [...paths, ...new Set(paths.map(dirname))]) await flush(path);
    if (gap < 0 || isStoreFailing) continue;
    const served = await isServed(client, file.file_id, gap * file.part_bytes);
    if (served) throw new NotCopied(`The backup failed: file ${file.file_id} was not copied. ${advice}`);
    // Leave this file and the remaining ones to the download step, which limits how long it waits for them.
    isStoreFailing = served === undefined;
  }
}

export const isPart = (entry: Dirent): boolean => entry.isFile() && PART.test(entry.name);

/** Lists the file IDs in a directory. Entries that aren't named with a UUID are never ours. */
export async function fileIdsIn(directory: string): Promise<readonly string[]> {
  return (await readdir(directory)).filter((name) => UUID.test(name));
}

/**
 * Deletes a file's parts, and its directory if nothing else is in it. We don't delete recursively, because
 * other programs also use UUIDs as names.
 */
function removeParts(path: string): void {
  if (!lstatSync(path, { throwIfNoEntry: false })?.isDirectory()) return;
  const entries = readdirSync(path, { withFileTypes: true });
  const parts = entries.filter(isPart);
  for (const { name } of parts) rmSync(join(path, name), { force: true });
  if (parts.length > 0 && parts.length === entries.length) rmdirSync(path);
}

/**
 * Deletes the copies of all files except `fileIds`. Otherwise the backup would keep every private input that
 * the cluster has erased.
 *
 * @param beforeEach Called before each deletion. It can throw to stop the remaining ones.
 */
export async function removeOtherFiles(
  directory: string,
  fileIds: readonly string[],
  beforeEach?: () => void,
): Promise<void> {
  const needed = new Set(fileIds);
  for (const name of (await fileIdsIn(directory)).filter((name) => !needed.has(name))) {
    await yieldSometimes();
    beforeEach?.();
    removeParts(join(directory, name));
  }
}

/** Deletes a path recursively, without following symlinks. */
export async function removeTree(path: string): Promise<void> {
  await yieldSometimes();
  rmSync(path, { recursive: true, force: true });
}
