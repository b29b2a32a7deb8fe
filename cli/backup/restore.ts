/** Puts the files of a backup into the store of a cluster, under the keys that the export names. */

import { hash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { Problem } from "../../process/problem.ts";
import {
  type PartOutcome,
  type PartOutcomes,
  RESTORED_PARTS_MAX,
  type RestoreCleanup,
  type RestoredPart,
} from "../../src/api/exports.ts";
import type { Call, Channel } from "../../src/client/channel.ts";
import { ClientError } from "../../src/client/index.ts";
import { at, json, query } from "../../src/client/paths.ts";
import { PartBody } from "../../src/client/stalls.ts";
import { type FileRecord, PART_MS_MAX, partLength } from "../../src/state-machine/file-records.ts";
import { partName, partPath, SMALL_BYTES, type Transfer, transferEach } from "./file-copy.ts";

/** A restore outlasts a restart of the host or the store. */
const RETRY_FOR_MS = 120_000;
/** The time for a request without a body, in which the router works on the store. */
const STORE_MS = 60_000;
/** nginx takes a body of 1 MB by default, and base64 adds a third. */
const BATCH_BYTES_MAX = 700_000;

export interface Restore {
  readonly channel: Channel;
  /** Without it, only the files that the cluster has a record of are restored. */
  readonly export_id: string | undefined;
  /** The backup's folder `files`. */
  readonly folder: string;
}

/** The hash of each part of the files that were found intact. */
export type PartHashes = ReadonlyMap<FileRecord, readonly string[]>;

interface Part {
  readonly file: FileRecord;
  readonly number: number;
  readonly sha256: string;
}

/** The parts of one request. */
interface Batch {
  readonly parts: Part[];
  bytes: number;
}

function batchesOf(hashes: PartHashes): readonly Batch[] {
  const batches: Batch[] = [];
  let small: Batch | undefined;
  for (const [file, ofParts] of hashes)
    for (const [number, sha256] of ofParts.entries()) {
      const [part, bytes] = [{ file, number, sha256 }, partLength(file, number)];
      if (bytes > SMALL_BYTES) {
        batches.push({ parts: [part], bytes });
        continue;
      }
      if (
        small === undefined ||
        small.parts.length === RESTORED_PARTS_MAX ||
        small.bytes + bytes > BATCH_BYTES_MAX
      ) {
        small = { parts: [], bytes: 0 };
        batches.push(small);
      }
      small.parts.push(part);
      small.bytes += bytes;
    }
  return batches;
}

async function readPart(folder: string, { file, number, sha256 }: Part): Promise<Buffer> {
  const path = partPath(folder, file, number);
  const bytes = await readFile(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT") throw error;
  });
  if (bytes !== undefined && hash("sha256", bytes) === sha256) return bytes;
  throw new Problem(
    `${path} changed during the import, probably because a new backup replaced it. Run the command again.`,
  );
}

type Options = Omit<Transfer, "count">;

async function putPart(
  { channel, export_id, folder }: Restore,
  part: Part,
  options: Options,
): Promise<PartOutcome> {
  const { file, number, sha256 } = part;
  const path =
    at`/api/v1/cluster/import/files/${file.file_id}/${partName(file, number)}` +
    query({ export_id, sha256, file_sha256: file.sha256 });
  const call = { method: "PUT", path, expects: "stored", retry_for_ms: RETRY_FOR_MS, ...options } as const;
  async function put(more: Partial<Call>): Promise<PartOutcome> {
    const { stored, outcome } = await json<RestoredPart>(await channel({ ...call, ...more }));
    // Release 0.7.0 names no outcome.
    return outcome ?? (stored ? "present" : "lacking");
  }
  const found = await put({ wait_ms: STORE_MS });
  if (found !== "lacking") return found;
  const bytes = await readPart(folder, part);
  const body = new PartBody(
    bytes.length,
    async (from, to) => new Uint8Array(bytes.subarray(from, to)).buffer,
  );
  return put({ part: body, wait_ms: PART_MS_MAX });
}

async function postParts(
  { channel, export_id, folder }: Restore,
  parts: readonly Part[],
  options: Options,
): Promise<readonly PartOutcome[]> {
  const encoded = parts.map(async (part) => ({
    file_id: part.file.file_id,
    part: partName(part.file, part.number),
    file_sha256: part.file.sha256,
    base64: (await readPart(folder, part)).toString("base64"),
  }));
  const body = { export_id, parts: await Promise.all(encoded) };
  const call = { method: "POST", path: "/api/v1/cluster/import/files", expects: "outcomes", body } as const;
  return (
    await json<PartOutcomes>(
      await channel({ ...call, wait_ms: PART_MS_MAX, retry_for_ms: RETRY_FOR_MS, ...options }),
    )
  ).outcomes;
}

/** Sends the parts that the store lacks. Returns the files that the cluster needs, and whether any of their parts was written. */
export async function restoreFiles(
  restore: Restore,
  hashes: PartHashes,
): Promise<ReadonlyMap<FileRecord, boolean>> {
  const written = new Map<FileRecord, boolean>();
  let has_batches = true;
  async function send({ parts }: Batch, options: Options): Promise<readonly PartOutcome[]> {
    if (has_batches && parts.length > 1)
      try {
        return await postParts(restore, parts, options);
      } catch (error) {
        // Release 0.7.0 lacks this route.
        if (!(error instanceof ClientError && [404, 405].includes(error.status ?? 0))) throw error;
        has_batches = false;
      }
    const outcomes: PartOutcome[] = [];
    for (const part of parts) outcomes.push(await putPart(restore, part, options));
    return outcomes;
  }
  await transferEach("Restoring files", batchesOf(hashes), async (batch, { count, ...options }) => {
    const outcomes = await send(batch, options);
    for (const [at, { file, number }] of batch.parts.entries()) {
      const outcome = outcomes[at];
      if (outcome === "present" || outcome === "written")
        written.set(file, outcome === "written" || written.get(file) === true);
      else if (outcome !== "unneeded")
        throw new Problem(
          `The cluster did not store ${partPath(restore.folder, file, number)}. Rerun the import.`,
        );
    }
    count(batch.bytes);
  });
  return written;
}

/** Returns the number of deleted parts, which are those that were restored and belong to no file of the cluster. */
export async function cleanUp(channel: Channel): Promise<number> {
  const call = {
    method: "DELETE",
    path: "/api/v1/cluster/import/files",
    expects: "done",
    wait_ms: STORE_MS,
  } as const;
  for (let total = 0; ; ) {
    const { deleted, done } = await json<RestoreCleanup>(await channel(call));
    total += deleted;
    if (done) return total;
  }
}
