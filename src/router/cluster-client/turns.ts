/**
 * Spreads out the work of an isolate's waiting requests. Hundreds can be waiting during an election, and if each
 * retried and polled at its own pace, their calls and timers would leave the replicas no time to finish it.
 */

const GAP_MS = 2;
/** No turn is further away than this, so that every request gets several before its deadline. */
const WAIT_MS_MAX = 1_000;

/** Returns the time of the next free turn, given the last one that any request has taken. */
export function turnAfter(last: number | undefined, now: number): number {
  return Math.min(Math.max((last ?? 0) + GAP_MS, now), now + WAIT_MS_MAX);
}
