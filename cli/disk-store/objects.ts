/**
 * Reads and writes a disk store's objects. Each object is a file whose relative path is its key, so the
 * directory has the same layout as a bucket.
 */

import { createHash, randomUUID } from "node:crypto";
import { createWriteStream, mkdirSync, renameSync, rmdirSync } from "node:fs";
import { open, readdir, rm } from "node:fs/promises";
import type { IncomingMessage } from "node:http";
import { dirname, join } from "node:path";
import { finished } from "node:stream/promises";
import { flush } from "../../process/files/flush.ts";
import { chunksIn, pipeAndFree } from "../system/chunks.ts";

/** Key segments can't start with a dot, which prevents path traversal and access to the scratch directory. */
const SEGMENT = /^[\w-][\w.-]*$/;
const WRITE_BYTES = 2 ** 20;

/** Returns the disk store's path. A host or local cluster has a disk store if this directory exists. */
export function storeDirectory(directory: string): string {
  return join(directory, "store");
}

/**
 * Returns the directory for objects that are still being written. Anything left there by a crash is safe to
 * delete.
 */
export function scratchDirectory(directory: string): string {
  return join(directory, ".partial");
}

export function objectPath(directory: string, key: string): string {
  if (!key.split("/").every((segment) => SEGMENT.test(segment)))
    throw new Error(`${JSON.stringify(key)} is not a valid object key`);
  return join(directory, key);
}

export function unlessMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== "ENOENT") throw error;
}

/** Returns an object's parent directories within the store, innermost first. */
function parentsOf(directory: string, key: string): readonly string[] {
  const parent = dirname(key);
  return parent === "." ? [] : [join(directory, parent), ...parentsOf(directory, parent)];
}

/**
 * Writes an object atomically, and resolves once it is durable. If reading `content` fails, nothing is
 * stored.
 */
export async function writeObject(directory: string, key: string, content: IncomingMessage): Promise<void> {
  const path = objectPath(directory, key);
  const partial = join(scratchDirectory(directory), randomUUID());
  const file = createWriteStream(partial, { flags: "wx", mode: 0o600, highWaterMark: WRITE_BYTES });
  const closed = new Promise<void>((resolve) => file.once("close", resolve));
  try {
    pipeAndFree(content, file);
    await Promise.all([finished(content), finished(file)]);
    await flush(partial);
    // Use synchronous calls, so that a concurrent deletion can't remove the new, empty directory before the
    // rename.
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    renameSync(partial, path);
  } catch (error) {
    file.destroy();
    await closed;
    await rm(partial, { force: true });
    throw error;
  }
  await Promise.all([...parentsOf(directory, key), directory].map(flush));
}

/** Returns the SHA-256 of the objects' concatenated contents. */
export async function hashObjects(
  directory: string,
  keys: readonly string[],
  signal: AbortSignal,
): Promise<string> {
  const hash = createHash("sha256");
  for (const key of keys) {
    signal.throwIfAborted();
    const file = await open(objectPath(directory, key));
    try {
      for await (const chunk of chunksIn(file)) hash.update(chunk);
    } finally {
      await file.close();
    }
  }
  return hash.digest("hex");
}

/**
 * Deletes objects and any directories left empty. The deletions are fsynced, so that a power failure can't
 * bring back a private input.
 */
export async function deleteObjects(directory: string, keys: readonly string[]): Promise<void> {
  for (const key of keys) await rm(objectPath(directory, key), { force: true });
  const parents = [...new Set(keys.flatMap((key) => parentsOf(directory, key)))].sort().reverse();
  for (const parent of parents) {
    await flush(parent).catch(unlessMissing);
    try {
      rmdirSync(parent);
    } catch {
      // The directory has other objects, or is gone.
    }
  }
}

/** Yields the keys with this prefix in sorted order, as a bucket lists them. */
export async function* keysIn(dir: string, prefix = ""): AsyncGenerator<string, undefined> {
  const parent = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  const directory = parent === "" ? dir : objectPath(dir, parent.slice(0, -1));
  const entries = (await readdir(directory, { withFileTypes: true }).catch(unlessMissing)) ?? [];
  const keys = entries
    .filter(({ name }) => SEGMENT.test(name))
    .map((entry) => `${parent}${entry.name}${entry.isDirectory() ? "/" : ""}`);
  for (const key of keys.filter((key) => key.startsWith(prefix)).sort()) {
    if (key.endsWith("/")) yield* keysIn(dir, key);
    else yield key;
  }
}
