/** Downloads the files that a backup lacks through the API. */

import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { type FileHandle, mkdir, open, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { flush } from "../../process/files/flush.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import { warn } from "../terminal/output.ts";
import { firstGap, partName, transferEach } from "./file-copy.ts";
import type { RequireRoom } from "./host-room.ts";

/** Why a backup lacks a file: the cluster has deleted it since the export, or the store has lost or changed its bytes. */
export type Absence = "deleted" | "lost" | "damaged";

/** Splits the bytes into the file's parts. Returns their SHA-256. */
async function writeParts(
  folder: string,
  file: FileRecord,
  chunks: AsyncIterable<Uint8Array>,
  count: (bytes: number) => void,
): Promise<string> {
  const hash = createHash("sha256");
  let position = 0;
  let part: FileHandle | undefined;
  try {
    for await (let chunk of chunks) {
      hash.update(chunk);
      count(chunk.length);
      if (position + chunk.length > file.bytes) break;
      while (chunk.length > 0) {
        part ??= await open(join(folder, partName(file, position / file.part_bytes)), "wx", 0o600);
        const piece = chunk.subarray(0, file.part_bytes - (position % file.part_bytes));
        await part.writeFile(piece);
        position += piece.length;
        chunk = chunk.subarray(piece.length);
        if (position < file.bytes && position % file.part_bytes !== 0) continue;
        await part.sync();
        await part.close();
        part = undefined;
      }
    }
  } finally {
    await part?.close();
  }
  return hash.digest("hex");
}

async function isIntact(folder: string, file: FileRecord, count: (bytes: number) => void): Promise<boolean> {
  if ((await firstGap(folder, file)) !== undefined) return false;
  const hash = createHash("sha256");
  try {
    for (const part of file.parts.keys())
      for await (const chunk of createReadStream(join(folder, file.file_id, partName(file, part)))) {
        hash.update(chunk);
        count(chunk.length);
      }
  } catch (error) {
    // A disk reports a bad block in this way.
    if ((error as NodeJS.ErrnoException).code !== "EIO") throw error;
  }
  if (hash.digest("hex") === file.sha256) return true;
  warn(`the copy of file ${file.file_id} is damaged, so it is downloaded again: check the backup's disk`);
  return false;
}

interface Target {
  readonly folder: string;
  /** It is on the same file system. */
  readonly scratch: string;
  readonly requireRoom: RequireRoom;
  /** Collects the ids of the files whose hash this run has seen, so that a second export does not have them read again. */
  readonly intact: Set<string>;
}

/**
 * Downloads the files that are missing or damaged in the folder. A file enters it only with the right hash.
 * @returns the files that could not be had, by id
 */
export async function downloadFiles(
  client: Client,
  files: readonly FileRecord[],
  { folder, scratch, requireRoom, intact }: Target,
): Promise<ReadonlyMap<string, Absence>> {
  const isNeeded = ({ state, file_id }: FileRecord) => state === "complete" && !intact.has(file_id);
  await transferEach("Checking files", files.filter(isNeeded), async (file, { count }) => {
    if (await isIntact(folder, file, count)) intact.add(file.file_id);
  });
  const lacking = files.filter(isNeeded);
  // Files that do not all fit would only take the room of uploads.
  requireRoom(lacking.reduce((sum, { bytes }) => sum + bytes, 0));
  const absent = new Map<string, Absence>();
  await transferEach("Downloading files", lacking, async (file, { count, ...options }) => {
    const { file_id } = file;
    const [partial, whole] = [join(scratch, file_id), join(folder, file_id)];
    const admit = (bytes: number): void => {
      requireRoom(bytes);
      count(bytes);
    };
    await mkdir(partial, { mode: 0o700 });
    try {
      if ((await writeParts(partial, file, client.files.read(file_id, options), admit)) !== file.sha256) {
        absent.set(file_id, "damaged");
        return;
      }
      await flush(partial);
      await rm(whole, { recursive: true, force: true });
      await rename(partial, whole);
      intact.add(file_id);
    } catch (error) {
      if (!(error instanceof ClientError && ["file-not-found", "file-lost"].includes(error.code)))
        throw error;
      absent.set(file_id, error.code === "file-lost" ? "lost" : "deleted");
    } finally {
      await rm(partial, { recursive: true, force: true });
    }
  });
  await flush(folder);
  return absent;
}
