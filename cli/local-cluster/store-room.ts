/**
 * Refuses uploads for which the disk of a local cluster has no room. The emulated R2 would not report a full disk, and the replicas keep
 * their logs on the same one.
 */
import { statfsSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { type Problem, problem } from "../../src/api/problem.ts";
import { megabytes } from "../terminal/progress.ts";

const OPEN_PATH = /\/api\/v1\/files(?:\?|$)/;
const PART_PATH = /\/api\/v1\/(?:files\/[^/]+\/parts\/\d+(?:\?|$)|cluster\/import\/files\/)/;
/** This much stays free for the replicas. */
const RESERVE_BYTES = 2_000_000;
/** With less room than this, the replicas may fail to commit the log entry that begins an upload. */
const ENTRY_BYTES = 200_000;

/** For each directory, the bytes of the parts that are under way at any port. Clients send several parts at once. */
const reserved = new Map<string, number>();

function reserve(directory: string, bytes: number): void {
  reserved.set(directory, (reserved.get(directory) ?? 0) + bytes);
}

/**
 * If the request uploads a part of a file, reserves room on the disk of `directory` until the response closes.
 * Returns a problem if the part does not fit, or if the request begins an upload on a full disk.
 */
export function reserveRoom(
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
    // The runtime creates the directory. If it cannot, it reports that itself.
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
