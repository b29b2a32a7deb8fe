/** Detects a download that is making progress, but too slowly to finish in a reasonable time. */
import { statSync } from "node:fs";
import type { Artifact, FetchOptions } from "./fetch-file.ts";
import { ArtifactProblem } from "./problem.ts";

export const SPEED_WINDOW_MS = 20_000;
const BYTES_PER_S_MIN = 10_000;

export type Fetching = Omit<FetchOptions, "makeRoom">;

/**
 * Runs `fetch`, and monitors how fast the file at `path` grows. A download below the minimum speed is
 * reported as stalled, and fails after `retry_for_ms` as if its server were unresponsive. We keep the
 * connection open until then, because not every server supports resuming.
 */
export async function withMinimumSpeed(
  { url, bytes }: Artifact,
  path: string,
  options: Fetching,
  fetch: (options: Fetching) => Promise<void>,
): Promise<void> {
  const { onStall, retry_for_ms } = options;
  const over = new AbortController();
  const sentence = `the download is slower than ${BYTES_PER_S_MIN / 1_000} kB/s.`;
  const problem = new ArtifactProblem(url, sentence, { fault: "transient" });
  let [size_before, slow_ms] = [0, 0];
  let stalled_by: "server" | "room" | undefined;
  let lacked_room = false;

  function look(): void {
    const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
    const grown = size - size_before;
    const has_reason = lacked_room || (grown <= 0 && stalled_by !== undefined);
    [size_before, lacked_room] = [size, false];
    if (size >= bytes || grown >= (BYTES_PER_S_MIN * SPEED_WINDOW_MS) / 1_000) slow_ms = 0;
    else if (!has_reason) {
      slow_ms += SPEED_WINDOW_MS;
      if (slow_ms >= retry_for_ms) throw problem;
      onStall?.(problem.message, "server");
    }
  }

  const timer = setInterval(() => {
    try {
      look();
    } catch (error) {
      over.abort(error);
    }
  }, SPEED_WINDOW_MS);
  await fetch({
    ...options,
    signal: AbortSignal.any([options.signal, over.signal]),
    onStall(reason, by) {
      stalled_by = by;
      lacked_room ||= by === "room";
      if (by !== undefined || slow_ms === 0) onStall?.(reason, by);
    },
  })
    .catch((error: unknown) => Promise.reject(over.signal.aborted ? over.signal.reason : error))
    .finally(() => clearInterval(timer));
}
