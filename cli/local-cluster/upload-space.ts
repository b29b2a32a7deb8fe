/**
 * Rejects uploads that wouldn't fit on a local cluster's disk. The emulated R2 doesn't report a full disk,
 * and the replicas need the same disk for their logs.
 */
import { statfsSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { type Problem, problem } from "../../src/api/problem.ts";
import { megabytes } from "../../src/util/bytes.ts";

const OPEN_PATH = /\/api\/v1\/files(?:\?|$)/;
const PART_PATH = /\/api\/v1\/(?:files\/[^/]+\/parts\/\d+(?:\?|$)|cluster\/import\/files\/)/;
/** The disk space to keep free for the replicas. */
const RESERVE_BYTES = 2_000_000;
/** With less free space than this, the replicas may fail to commit the log entry that starts an upload. */
const ENTRY_BYTES = 200_000;

/**
 * The bytes reserved for in-flight parts in each directory, across all ports. Clients upload several parts
 * concurrently.
 */
const reserved = new Map<string, number>();

function reserve(directory: string, bytes: number): void {
  reserved.set(directory, (reserved.get(directory) ?? 0) + bytes);
}

/**
 * Reserves disk space for a part upload until its response closes. Returns an error if the part doesn't fit,
 * or if the request starts a new upload on a full disk.
 */
export function reserveSpace(
  directory: string,
  { method, url = "", headers }: IncomingMessage,
  response: ServerResponse,
): Problem | undefined {
  const opens = method === "POST" && OPEN_PATH.test(url);
  if (!opens && (method !== "PUT" || !PART_PATH.test(url))) return undefined;
  let available: number;
  try {
    const { bavail, bsize } = statfsSync(directory);
    available = bavail * bsize;
  } catch {
    // The runtime may not have created the directory yet. If it fails to, it reports the error itself.
    return undefined;
  }
  if (opens) return available < ENTRY_BYTES ? diskFull(directory, available) : undefined;
  const free = Math.max(0, available - (reserved.get(directory) ?? 0));
  const bytes = Number(headers["content-length"] ?? 0);
  if (free >= bytes + RESERVE_BYTES) {
    reserve(directory, bytes);
    response.once("close", () => reserve(directory, -bytes));
    return undefined;
  }
  return diskFull(directory, free);
}

function diskFull(directory: string, free: number): Problem {
  return problem(
    "file-limit",
    `the local cluster's disk is full (${megabytes(free)} left in ${directory}). Free up some space, then retry the upload`,
  );
}
