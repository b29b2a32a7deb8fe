/** The copy of the file store in a backup. It has the layout of the bucket, so a restore copies it back as it is. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFile, link, mkdir, readdir, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { flush } from "../../process/files/flush.ts";
import { Problem } from "../../process/problem.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import { type FileRecord, partLength } from "../../src/state-machine/file-records.ts";
import { megabytes, reportingTo, withProgress } from "../terminal/progress.ts";
import type { RequireRoom } from "./host-room.ts";

const ROOM_CHECK_MS = 200;
const FILES_AT_ONCE = 4;
const FILE_ID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/**
 * rclone prints its own errors. Its exit code decides nothing, because it also fails for an object that the cluster deletes during
 * the copy: {@link goneFiles} judges the result.
 */
export async function copyFiles(from: string, folder: string, requireRoom: RequireRoom): Promise<void> {
  // Objects never change, and the backup checks their hashes afterwards.
  const rclone = spawn("rclone", ["copy", "--size-only", "--", from, folder], { stdio: ["ignore", 2, 2] });
  const ended = once(rclone, "exit").catch((error: Error) => {
    throw new Problem(`--files-from needs the program rclone: ${error.message}.`);
  });
  try {
    while (!(await Promise.race([ended, sleep(ROOM_CHECK_MS)]))) requireRoom(0);
  } catch (error) {
    rclone.kill();
    await ended;
    throw error;
  }
}

export function partName({ parts }: FileRecord, part: number): string {
  return `${part}.${parts[part]}`;
}

/** Returns the offset of the first part that the copy lacks. A copy that cannot be read is an error, because it may be whole. */
export async function firstGap(folder: string, file: FileRecord): Promise<number | undefined> {
  for (const part of file.parts.keys()) {
    const copied = await stat(join(folder, file.file_id, partName(file, part))).catch(
      (error: NodeJS.ErrnoException) => {
        if (error.code !== "ENOENT") throw error;
      },
    );
    if (copied?.size !== partLength(file, part)) return part * file.part_bytes;
  }
  return undefined;
}

export interface Transfer {
  /** Aborts when another file has failed. */
  readonly signal: AbortSignal;
  readonly count: (bytes: number) => void;
  readonly onTrouble: (reason: string) => void;
}

/** Transfers a few files at once, with one progress line. Rejects with the first failure, after all transfers have ended. */
export async function transferEach(
  what: string,
  files: readonly FileRecord[],
  work: (file: FileRecord, transfer: Transfer) => Promise<void>,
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
      onTrouble: (reason) => report(`waiting, because ${reason}`),
    };
    const takeFiles = async (): Promise<void> => {
      for (const file of left) if (!failed.signal.aborted) await work(file, transfer);
    };
    await Promise.all(
      Array.from({ length: FILES_AT_ONCE }, () => takeFiles().catch((error) => failed.abort(error))),
    );
  });
  failed.signal.throwIfAborted();
}

async function isServed({ files }: Client, file_id: string, offset: number): Promise<boolean> {
  try {
    await withProgress(`file ${file_id}`, async (report) => {
      for await (const _ of files.read(file_id, { offset, ...reportingTo(report) })) break;
    });
    return true;
  } catch (error) {
    if (error instanceof ClientError && ["file-not-found", "file-lost"].includes(error.code)) return false;
    throw error;
  }
}

/**
 * Returns the ids of the files that neither the copy nor the cluster has. A busy cluster deletes some between export and copy.
 * The other files are on the disk afterwards, which rclone does not ensure.
 * @throws {Problem} if the copy lacks a file that the cluster still serves
 */
export async function goneFiles(
  client: Client,
  folder: string,
  files: readonly FileRecord[],
): Promise<readonly string[]> {
  const advice = `Any errors of rclone are above. --files-from must name the folder files in the cluster's bucket, and ${folder} must have room.`;
  const gone: string[] = [];
  for (const file of files.filter(({ state }) => state === "complete")) {
    const gap = await firstGap(folder, file);
    if (gap === undefined) {
      for (const part of file.parts.keys()) await flush(join(folder, file.file_id, partName(file, part)));
      continue;
    }
    if (await isServed(client, file.file_id, gap))
      throw new Problem(
        `The new backup is not saved, because file ${file.file_id} was not copied. ${advice}`,
      );
    gone.push(file.file_id);
  }
  return gone;
}

/** Otherwise the backup would keep every secret input that the cluster has erased. */
export async function removeOtherFiles(folder: string, files: readonly FileRecord[]): Promise<void> {
  const needed = new Set(files.map(({ file_id }) => file_id));
  for (const name of await readdir(folder))
    if (FILE_ID.test(name) && !needed.has(name)) await rm(join(folder, name), { recursive: true });
}

/** Objects never change, so both folders share them where the file system has hard links. */
export async function duplicateFiles(from: string, to: string, files: readonly FileRecord[]): Promise<void> {
  const present = new Set(await readdir(from));
  for (const { file_id } of files.filter((file) => present.has(file.file_id))) {
    await mkdir(join(to, file_id));
    for (const part of await readdir(join(from, file_id)))
      await duplicate(join(from, file_id, part), join(to, file_id, part));
    await flush(join(to, file_id));
  }
  await flush(to);
}

export async function duplicate(from: string, to: string): Promise<void> {
  await link(from, to).catch(() => copyFile(from, to).then(() => flush(to)));
}
