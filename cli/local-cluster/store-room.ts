/**
 * Refuses uploads for which the disk of a local cluster has no room. The runtime would not report a full disk, and the replicas keep
 * their logs on the same one.
 */
import { statfsSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { type Problem, problem } from "../../src/api/problem.ts";
import { megabytes } from "../progress.ts";

const PART_PATH = /\/api\/v1\/files\/[^/]+\/parts\/\d+(?:\?|$)/;
/** This much stays free for the replicas. */
const RESERVE_BYTES = 2_000_000;

/** Returns a problem if the request uploads a part of a file that does not fit on the disk of `directory`. */
export function roomProblem(
  directory: string,
  { method, url = "", headers }: IncomingMessage,
): Problem | undefined {
  if (method !== "PUT" || !PART_PATH.test(url)) return undefined;
  let free: number;
  try {
    const { bavail, bsize } = statfsSync(directory);
    free = bavail * bsize;
  } catch {
    // The runtime creates the directory. If it cannot, it reports that itself.
    return undefined;
  }
  if (free >= Number(headers["content-length"] ?? 0) + RESERVE_BYTES) return undefined;
  return problem(
    "file-limit",
    `the disk of the local cluster's file store is full (${megabytes(free)} are free in ${directory}): make room, and repeat the upload`,
  );
}
