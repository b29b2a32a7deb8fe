/** The one way for a test to wait for something in real time, other than asserting on it with `expect.poll`. */
import { setTimeout as sleep } from "node:timers/promises";

/** Long enough for a thread's first proof, which can take half a minute on a busy machine. */
const TIMEOUT_MS = 45_000;

/** The program that should make a condition true. */
export interface Watched {
  /** Once this returns true, waiting any longer is pointless. */
  hasExited(): boolean;
  output(): string;
}

/**
 * Polls until `condition` returns a truthy value, and returns that value. A condition that throws is retried.
 * On failure, the error includes `what`, the last result, and the output of `program`.
 */
export async function eventually<Result>(
  what: string,
  condition: () => Result | undefined | false | Promise<Result | undefined | false>,
  timeoutMs = TIMEOUT_MS,
  program?: Watched,
): Promise<Result> {
  const deadline = Date.now() + timeoutMs;
  // Back off, because polling competes for CPU with the work that we're waiting for.
  for (let pauseMs = 20; ; pauseMs = Math.min(1.15 * pauseMs, 100)) {
    // Decide this first, so that the condition gets a last chance even if this process has stalled.
    const end = program?.hasExited()
      ? "before the program exited"
      : Date.now() >= deadline && `within ${timeoutMs} ms`;
    let last: unknown;
    try {
      const result = await condition();
      if (result) return result;
      last = result;
    } catch (error) {
      last = error;
    }
    if (end)
      throw new Error(
        `not ${end}: ${what}; last seen: ${String(last)}\n${program?.output() ?? ""}`.trimEnd(),
      );
    await sleep(pauseMs);
  }
}
