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
  const controller = new AbortController();
  const message = `the download is slower than ${BYTES_PER_S_MIN / 1_000} kB/s.`;
  const problem = new ArtifactProblem(url, message, { fault: "transient" });
  let [sizeBefore, slowMs] = [0, 0];
  let stalledBy: "server" | "room" | undefined;
  let waitedForSpace = false;

  function checkSpeed(): void {
    const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
    const grown = size - sizeBefore;
    const hasReason = waitedForSpace || (grown <= 0 && stalledBy !== undefined);
    [sizeBefore, waitedForSpace] = [size, false];
    if (size >= bytes || grown >= (BYTES_PER_S_MIN * SPEED_WINDOW_MS) / 1_000) slowMs = 0;
    else if (!hasReason) {
      slowMs += SPEED_WINDOW_MS;
      if (slowMs >= retry_for_ms) throw problem;
      onStall?.(problem.message, "server");
    }
  }

  const timer = setInterval(() => {
    try {
      checkSpeed();
    } catch (error) {
      controller.abort(error);
    }
  }, SPEED_WINDOW_MS);
  await fetch({
    ...options,
    signal: AbortSignal.any([options.signal, controller.signal]),
    onStall(reason, by) {
      stalledBy = by;
      waitedForSpace ||= by === "room";
      if (by !== undefined || slowMs === 0) onStall?.(reason, by);
    },
  })
    .catch((error: unknown) => Promise.reject(controller.signal.aborted ? controller.signal.reason : error))
    .finally(() => clearInterval(timer));
}
