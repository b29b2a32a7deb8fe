const LIMIT_EVERY_MS = 5_000;
/** A timer that fires this late shows that the pool itself was frozen, for example by swapping. */
const FROZEN_MS = 1_000;

/**
 * Calls `onReached` once a time limit has passed, and returns a function that stops the clock.
 *
 * @param limitMs Returns the limit. It is polled, because the limit can change.
 */
export function startTimeLimit(limitMs: () => number | undefined, onReached: () => void): () => void {
  const began = performance.now();
  let timer: NodeJS.Timeout | undefined;
  function watch(dueAt: number): void {
    const now = performance.now();
    const leftMs = began + (limitMs() ?? Infinity) - now;
    // If the pool was frozen, the work may have finished in the meantime, so allow time to receive its
    // result before timing out.
    const waitMs = now - dueAt > FROZEN_MS ? LIMIT_EVERY_MS : Math.min(leftMs, LIMIT_EVERY_MS);
    if (waitMs <= 0) onReached();
    else timer = setTimeout(watch, waitMs, now + waitMs);
  }
  watch(began);
  return () => clearTimeout(timer);
}
