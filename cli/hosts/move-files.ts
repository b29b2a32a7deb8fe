/**
 * `hosts move-files`: migrates a stopped host's disk store to its bucket. We read every file back from the
 * bucket to verify it, and only then remove the local files with a single rename. One of the two stores is
 * therefore always complete.
 */

import { createHash, hash, randomUUID } from "node:crypto";
import { mkdir, readFile, rename, rm, rmdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { flush } from "../../process/files/flush.ts";
import { Problem } from "../../process/problem.ts";
import type { S3Settings } from "../../src/config/file-store.ts";
import { s3Store } from "../../src/files/s3.ts";
import type { FileStore } from "../../src/files/store.ts";
import { PART_MS_MAX } from "../../src/state-machine/file-records.ts";
import { megabytes } from "../../src/util/bytes.ts";
import {
  keysIn,
  objectPath,
  scratchDirectory,
  storeDirectory,
  unlessMissing,
} from "../disk-store/objects.ts";
import { removeStamp, requireSameStore } from "../disk-store/stamp.ts";
import { type HostSettings, readSettings, readVariables } from "../host-settings/settings.ts";
import { listeningAt } from "../server/host-process.ts";
import { NO_GROUP, serviceEntryTo } from "../system/ownership.ts";
import { portState } from "../system/ports.ts";
import { withProgress } from "../terminal/progress.ts";
import { configurationIn } from "../tokens/secrets-file.ts";

/** The number of parts to copy concurrently. Each is buffered in memory. */
const CONCURRENT_PARTS = 4;
const RETRY_DELAYS_MS = [200, 1_000];

/**
 * Permanently switches from root to the directory's owner. The service could plant symlinks there, so we must
 * not read or delete as root.
 */
async function becomeOwnerOf(directory: string): Promise<void> {
  const owner = serviceEntryTo(storeDirectory(directory)) ?? (await stat(directory).catch(unlessMissing));
  if (process.getuid?.() !== 0 || owner === undefined || owner.uid === 0) return;
  process.setgroups?.([]);
  process.setgid?.(owner.gid || NO_GROUP);
  process.setuid?.(owner.uid);
}

async function requireStopped({ peers, replica }: HostSettings): Promise<void> {
  const { host, port } = listeningAt(peers[replica] ?? "");
  if ((await portState(port, host.replace(/^\[(.*)\]$/, "$1"))) === "in-use")
    throw new Problem(
      `The host is running (port ${port} is in use). Stop it first, for example with \`sudo systemctl stop troika\`.`,
    );
}

/**
 * Buffers request bodies, because S3 requires a Content-Length and Node's `fetch` doesn't send one for
 * streams.
 */
const network: S3Settings["network"] = {
  fetch: async (url, { body, signal, ...init }: RequestInit) =>
    fetch(url, {
      ...init,
      body: body ? await new Response(body).arrayBuffer() : null,
      signal: AbortSignal.any([AbortSignal.timeout(PART_MS_MAX), ...(signal ? [signal] : [])]),
    }),
};

export function bucketIn(file: string, variables = readVariables(file)): FileStore {
  const { file_store } = configurationIn(file, variables);
  if (file_store !== undefined && "s3" in file_store) return s3Store({ ...file_store.s3, network });
  throw new Problem(
    `${file} doesn't specify a bucket. Add S3_URL, S3_ACCESS_KEY_ID and S3_SECRET_ACCESS_KEY to it.`,
  );
}

async function hashIn(bucket: FileStore, key: string): Promise<string | undefined> {
  const stored = await bucket.get(key);
  if (stored === undefined) return undefined;
  const sha256 = createHash("sha256");
  for await (const chunk of stored) sha256.update(chunk);
  return sha256.digest("hex");
}

/**
 * Uploads an object and verifies it by reading it back. Skips objects that an interrupted move has already
 * copied.
 */
async function copy(bucket: FileStore, key: string, content: Uint8Array<ArrayBuffer>): Promise<void> {
  const sha256 = hash("sha256", content);
  for (let failures = 0; ; failures++) {
    try {
      if ((await hashIn(bucket, key)) === sha256) return;
      await bucket.put(key, new Blob([content]).stream());
      if ((await hashIn(bucket, key)) === sha256) return;
      throw new Error(`the bucket returned different bytes than were uploaded for ${key}`);
    } catch (error) {
      if (failures === RETRY_DELAYS_MS.length) throw error;
      await sleep(RETRY_DELAYS_MS[failures]);
    }
  }
}

/** Copies all objects to the bucket, and returns their total size in bytes. */
async function copyAll(
  directory: string,
  keys: readonly string[],
  bucket: FileStore,
  report: (state: string) => void,
): Promise<number> {
  // Check that we can list the bucket, as the host will need to. This also tests the settings if there is
  // nothing to copy.
  await bucket.list("files/");
  const left = keys.toReversed();
  let [parts, bytes] = [0, 0];
  const copying = Array.from({ length: CONCURRENT_PARTS }, async () => {
    for (let key = left.pop(); key !== undefined; key = left.pop()) {
      const content = await readFile(objectPath(directory, key));
      await copy(bucket, key, content);
      bytes += content.length;
      report(`${++parts} of ${keys.length} parts, ${megabytes(bytes)}`);
    }
  });
  await Promise.all(copying).finally(() => {
    left.length = 0;
    return Promise.allSettled(copying);
  });
  return bytes;
}

async function removeStore(directory: string): Promise<void> {
  const scratch = scratchDirectory(directory);
  await mkdir(scratch, { recursive: true });
  await rename(join(directory, "files"), join(scratch, randomUUID())).catch(unlessMissing);
  await flush(directory);
  await rm(scratch, { recursive: true });
  await removeStamp(directory);
  // This fails if the directory is a mount point or has other contents. That is fine, because the host will
  // ignore it.
  await rmdir(directory).catch(() => undefined);
}

/** Moves the files, and returns a summary for the operator. */
export async function moveFiles(directory: string): Promise<string> {
  await becomeOwnerOf(directory);
  const settings = readSettings(directory);
  const bucket = bucketIn(join(directory, "variables.json"));
  await requireStopped(settings);
  const dir = storeDirectory(directory);
  await requireSameStore(dir);
  const listKeys = async (): Promise<readonly string[]> => {
    const keys: string[] = [];
    for await (const key of keysIn(dir, "files/")) keys.push(key);
    return keys;
  };
  const keys = await listKeys();
  const bytes = await withProgress("Moving the files", (report) => copyAll(dir, keys, bucket, report)).catch(
    ({ message, cause }: Error) => {
      const reason = cause instanceof Error ? cause.message : message;
      throw new Problem(
        `The files were not moved: ${reason}. The disk still has all of them. Rerun the command to continue.`,
      );
    },
  );
  // Check for changes, because the port check can't detect a host running in another container.
  if ((await listKeys()).join() !== keys.join())
    throw new Problem(
      `${dir} changed during the move, so the host may still be running. Stop it, and rerun the command.`,
    );
  await removeStore(dir);
  const files = new Set(keys.map((key) => key.split("/")[1])).size;
  return `Moved and checked ${files} ${files === 1 ? "file" : "files"} (${megabytes(bytes)}). The host will use the bucket when it next starts.`;
}
