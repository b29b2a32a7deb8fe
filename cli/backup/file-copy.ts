/** The copy of the file store in a backup. It has the layout of the bucket, so a restore copies it back as it is. */

import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { type Dirent, lstatSync, readdirSync, readFileSync, rmdirSync, rmSync, statSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setImmediate, setTimeout as sleep } from "node:timers/promises";
import { flush } from "../../process/files/flush.ts";
import { Problem } from "../../process/problem.ts";
import { describeError } from "../../process/system-error.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import { type FileRecord, partLength } from "../../src/state-machine/file-records.ts";
import { megabytes, reportingTo, withProgress } from "../terminal/progress.ts";
import type { RequireSpace } from "./host-reserve.ts";

const SPACE_CHECK_MS = 200;
const CONCURRENT_FILES = 4;
const YIELD_MS = 50;
export const SMALL_BYTES = 2 ** 18;
export const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
/** A part's number and its random tag. rclone adds a suffix while it is copying. */
const PART = /^\d+\.[0-9a-f]{16}(?:\.\w+\.partial)?$/;

/**
 * rclone prints its own errors. Its exit code decides nothing, because it also fails for an object that the cluster deletes during
 * the copy: {@link requireCopied} judges the result.
 */
export async function copyFiles(from: string, folder: string, requireSpace: RequireSpace): Promise<void> {
  // Objects never change, and the backup checks their hashes afterwards. One that is truncated in the store must not replace a good copy.
  const rclone = spawn("rclone", ["copy", "--ignore-existing", "--", from, folder], {
    stdio: ["ignore", 2, 2],
  });
  const ended = once(rclone, "exit").catch((error: Error) => {
    throw new Problem(`--files-from requires rclone on your PATH (${describeError(error)}).`);
  });
  try {
    while (!(await Promise.race([ended, sleep(SPACE_CHECK_MS)]))) requireSpace(0);
  } catch (error) {
    rclone.kill();
    await ended;
    throw error;
  }
}

export function partName({ parts }: FileRecord, part: number): string {
  return `${part}.${parts[part]}`;
}

export function partPath(folder: string, file: FileRecord, part: number): string {
  return join(folder, file.file_id, partName(file, part));
}

let yielded_at = 0;

/** Small files are handled with synchronous calls, which cost a fraction of the others. This lets timers and sockets run between them. */
export async function yieldSometimes(): Promise<void> {
  if (performance.now() - yielded_at < YIELD_MS) return;
  await setImmediate();
  yielded_at = performance.now();
}

/** Returns undefined if there is no such part. */
export function sizeOf(path: string): number | undefined {
  try {
    const stats = statSync(path);
    return stats.isFile() ? stats.size : undefined;
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes((error as NodeJS.ErrnoException).code ?? "")) return undefined;
    throw error;
  }
}

export type Flaw = "missing" | "cut" | "damaged";

/** `backup --verify --json` prints a flaw as it is. Text for people uses this. */
export const flawText = (flaw: string): string => flaw.replace(/\bcut\b/, "truncated");

/**
 * Compares a copy with its record. A copy that may not be read is an error, because it may be intact.
 * @param onPart gets the bytes of each part
 */
export async function flawOf(
  folder: string,
  file: FileRecord,
  onPart?: (bytes: Buffer) => void,
): Promise<Flaw | undefined> {
  await yieldSometimes();
  const paths = file.parts.map((_, part) => partPath(folder, file, part));
  const whole = createHash("sha256");
  try {
    const sizes = paths.map(sizeOf);
    if (sizes.some((size, part) => size !== partLength(file, part)))
      return sizes.every((size) => size === undefined) ? "missing" : "cut";
    for (const path of paths) {
      const bytes = file.bytes <= SMALL_BYTES ? readFileSync(path) : await readFile(path);
      whole.update(bytes);
      onPart?.(bytes);
    }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT") return "missing";
    // A disk reports a bad block in this way.
    if (code === "EIO") return "damaged";
    throw error;
  }
  return whole.digest("hex") === file.sha256 ? undefined : "damaged";
}

export interface Transfer {
  /** Aborts when another file has failed. */
  readonly signal: AbortSignal;
  readonly count: (bytes: number) => void;
  readonly onTrouble: (reason: string) => void;
}

/** Transfers a few files at once, with one progress line. Rejects with the first failure, after all transfers have ended. */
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

type RequestOptions = { readonly signal?: AbortSignal };

/** Whether the cluster still has the byte at `offset`. */
export async function isServed(
  { files }: Client,
  file_id: string,
  offset: number,
  options: RequestOptions = {},
): Promise<boolean> {
  try {
    await withProgress(`file ${file_id}`, async (report) => {
      for await (const _ of files.read(file_id, { offset, ...options, ...reportingTo(report) })) break;
    });
    return true;
  } catch (error) {
    if (error instanceof ClientError && ["file-not-found", "file-lost"].includes(error.code)) return false;
    throw error;
  }
}

/** The disk may be full, because rclone's exit code does not say why it has failed. */
export class NotCopied extends Problem {}

/**
 * Syncs what rclone has copied, which rclone does not do. A busy cluster deletes some files between export and copy.
 * @throws {NotCopied} if the copy lacks a file that the cluster still serves
 */
export async function requireCopied(
  client: Client,
  folder: string,
  files: readonly FileRecord[],
): Promise<void> {
  const advice = `See rclone's errors above, if any. --files-from must point to the files directory in the cluster's bucket, and ${folder} needs enough disk space.`;
  for (const file of files) {
    const paths = file.parts.map((_, part) => partPath(folder, file, part));
    const gap = paths.findIndex((path) => sizeOf(path) === undefined);
    if (gap < 0) for (const path of [...paths, ...new Set(paths.map(dirname))]) await flush(path);
    // The download judges a file that cannot be read.
    else if (await isServed(client, file.file_id, gap * file.part_bytes).catch(() => false))
      throw new NotCopied(`The backup failed: file ${file.file_id} was not copied. ${advice}`);
  }
}

export const isPart = (entry: Dirent): boolean => entry.isFile() && PART.test(entry.name);

/** Entries with other names are never ours. */
export async function fileIdsIn(folder: string): Promise<readonly string[]> {
  return (await readdir(folder)).filter((name) => UUID.test(name));
}

/** Other programs name things with UUIDs too, so this deletes only parts, and the directory only if it contained nothing else. */
function removeParts(path: string): void {
  if (!lstatSync(path, { throwIfNoEntry: false })?.isDirectory()) return;
  const entries = readdirSync(path, { withFileTypes: true });
  const parts = entries.filter(isPart);
  for (const { name } of parts) rmSync(join(path, name), { force: true });
  if (parts.length > 0 && parts.length === entries.length) rmdirSync(path);
}

/**
 * Deletes the copies of all files except `file_ids`. Otherwise the backup would keep every private input that the cluster has erased.
 * @param beforeEach may throw to stop the deletions
 */
export async function removeOtherFiles(
  folder: string,
  file_ids: readonly string[],
  beforeEach?: () => void,
): Promise<void> {
  const needed = new Set(file_ids);
  for (const name of (await fileIdsIn(folder)).filter((name) => !needed.has(name))) {
    await yieldSometimes();
    beforeEach?.();
    removeParts(join(folder, name));
  }
}

/** Follows no link. */
export async function removeTree(path: string): Promise<void> {
  await yieldSometimes();
  rmSync(path, { recursive: true, force: true });
}
