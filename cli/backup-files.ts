/** The copy of the file store in a backup. It has the layout of the bucket, so a restore copies it back as it is. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFile, link, mkdir, readdir, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { Problem } from "../process/problem.ts";
import { type Client, ClientError } from "../src/client/index.ts";
import { type FileRecord, partLength } from "../src/state-machine/file-records.ts";
import { flush } from "../worker-sim/artifacts/room.ts";
import { reportingTo, withProgress } from "./progress.ts";

const FILE_ID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/**
 * rclone prints its own errors. Its exit code decides nothing, because it also fails for an object that the cluster deletes during
 * the copy: {@link goneFiles} judges the result.
 */
export async function copyFiles(from: string, folder: string): Promise<void> {
  // Objects never change, so their size tells whether a copy is whole.
  const rclone = spawn("rclone", ["copy", "--size-only", "--", from, folder], { stdio: ["ignore", 2, 2] });
  await once(rclone, "exit").catch((error: Error) => {
    throw new Problem(`--files-from needs the program rclone: ${error.message}.`);
  });
}

/** Returns the offset of the first part that the copy lacks. The parts before it are on the disk afterwards. */
async function firstGap(folder: string, file: FileRecord): Promise<number | undefined> {
  for (const [part, tag] of file.parts.entries()) {
    const path = join(folder, file.file_id, `${part}.${tag}`);
    const copied = await stat(path).catch(() => undefined);
    if (copied?.size !== partLength(file, part)) return part * file.part_bytes;
    await flush(path);
  }
  return undefined;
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
 * @param copied whether rclone has run
 * @throws {Problem} if the copy lacks a file that the cluster still serves
 */
export async function goneFiles(
  client: Client,
  folder: string,
  files: readonly FileRecord[],
  copied: boolean,
): Promise<readonly string[]> {
  const advice = copied
    ? `Any errors of rclone are above. --files-from must name the folder files in the cluster's bucket, and ${folder} must have room.`
    : "Add --files-from with the folder files in the cluster's bucket, such as store:my-bucket/files. The shipped job takes it from FILES_FROM.";
  const gone: string[] = [];
  for (const file of files) {
    const gap = file.state === "complete" ? await firstGap(folder, file) : undefined;
    if (gap === undefined) continue;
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
