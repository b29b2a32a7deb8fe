/**
 * Refuses uploads for which the disk of a local cluster has no room. The runtime would not report a full disk, and the replicas keep
 * their logs on the same one.
 */
import { statfsSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { type Problem, problem } from "../../src/api/problem.ts";
import { megabytes } from "../progress.ts";

const PART_PATH = /\/api\/v1\/files\/[^/]+\/parts\/\d+(?:\?|$)/;
/** This much stays free for the replicas. */
const RESERVE_BYTES = 2_000_000;

/** For each directory, the bytes of the parts that are under way at any port. Clients send several parts at once. */
const reserved = new Map<string, number>();

function reserve(directory: string, bytes: number): void {
  reserved.set(directory, (reserved.get(directory) ?? 0) + bytes);
}

/**
 * If the request uploads a part of a file, reserves room on the disk of `directory` until the response closes.
 * Returns a problem if the part does not fit.
 */
export function reserveRoom(
  directory: string,
  { method, url = "", headers }: IncomingMessage,
  response: ServerResponse,
): Problem | undefined {
  if (method !== "PUT" || !PART_PATH.test(url)) return undefined;
  let free: number;
  try {
    const { bavail, bsize } = statfsSync(directory);
    free = Math.max(0, bavail * bsize - (reserved.get(directory) ?? 0));
  } catch {
    // The runtime creates the directory. If it cannot, it reports that itself.
    return undefined;
  }
  const bytes = Number(headers["content-length"] ?? 0);
  if (free >= bytes + RESERVE_BYTES) {
    reserve(directory, bytes);
    response.once("close", () => reserve(directory, -bytes));
    return undefined;
  }
  return problem(
    "file-limit",
    `the disk of the local cluster's file store is full (${megabytes(free)} are left in ${directory}): make room, and repeat the upload`,
  );
}
