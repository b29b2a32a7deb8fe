import { appendFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { SPEED_WINDOW_MS, withMinimumSpeed } from "../../../worker-sim/artifacts/minimum-speed.ts";

test.each([
  { bytes_per_s: 9_000, waits_for: undefined, ends_after_s: 300 },
  { bytes_per_s: 0, waits_for: undefined, ends_after_s: 300 },
  { bytes_per_s: 10_000, waits_for: undefined, ends_after_s: undefined },
  { bytes_per_s: 0, waits_for: "room", ends_after_s: undefined },
] as const)(
  "the minimum speed check handles a download with %j",
  async ({ bytes_per_s, waits_for, ends_after_s }) => {
    const directory = mkdtempSync(join(tmpdir(), "troika-crawl-"));
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    onTestFinished(() => {
      vi.useRealTimers();
      rmSync(directory, { recursive: true });
    });
    const [path, artifact] = [
      join(directory, "input"),
      { url: "https://example.com/a", sha256: "", bytes: 1e9 },
    ];
    const options = { rules: { hosts: {}, loopback: true }, signal: new AbortController().signal };
    let seconds = 0;
    const ended = withMinimumSpeed(artifact, path, { ...options, retry_for_ms: 300_000 }, async (watched) => {
      for (; seconds < 600 && !watched.signal.aborted; seconds += SPEED_WINDOW_MS / 1_000) {
        appendFileSync(path, Buffer.alloc((bytes_per_s * SPEED_WINDOW_MS) / 1_000));
        watched.onStall?.(waits_for, waits_for);
        vi.advanceTimersByTime(SPEED_WINDOW_MS);
      }
      watched.signal.throwIfAborted();
    });
    if (ends_after_s === undefined) await ended;
    else
      await expect(ended).rejects.toMatchObject({
        fault: "transient",
        message: expect.stringContaining("slower than 10 kB"),
      });
    expect(seconds).toBe(ends_after_s ?? 600);
  },
);
