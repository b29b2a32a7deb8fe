/**
 * Spreads out the work of an isolate's waiting requests. Hundreds can be waiting during an election, and if each
 * retried and polled at its own pace, their calls and timers would leave the replicas no time to finish it.
 */

const GAP_MS = 2;
/** The longest wait. It lets every request try each replica before its deadline. */
const WAIT_MS_MAX = 1_000;

/** Returns when a request may go next, given the time that was last reserved by any request. */
export function nextFreeTime(last: number | undefined, now: number): number {
  return Math.min(Math.max((last ?? 0) + GAP_MS, now), now + WAIT_MS_MAX);
}
