/**
 * After the wall clock was set back, the time of a running Durable Object stands still until the clock has caught up. Its timers
 * stop, so a follower would never notice a lost leader. workerd has no monotonic clock to find that out, but Node has.
 */
import { LOCAL_STEP_BACK_MS_MAX, STEP_BACK_MS_MAX } from "../../src/replica/consensus/steady-clock.ts";
import type { KeptRunning } from "./kept-running.ts";

const POLL_MS = 250;
const READING_MS_MAX = 50;

/** How far the wall clock is ahead of the monotonic one. A stall between the readings would look like a jump, so they are then repeated. */
function offsetNow(): number {
  for (;;) {
    const began = performance.now();
    const wall = Date.now();
    if (performance.now() - began <= READING_MS_MAX) return wall - began;
  }
}

/** Restarts a program that runs workerd when the wall clock goes back. */
export function restartedByClock(kept: KeptRunning, { isLocal = false } = {}): KeptRunning {
  let offset = offsetNow();
  const timer = setInterval(() => {
    const before = offset;
    offset = offsetNow();
    const back_ms = before - offset;
    if (back_ms > (isLocal ? LOCAL_STEP_BACK_MS_MAX : STEP_BACK_MS_MAX))
      kept.restart(`had its clock set back by ${Math.round(back_ms / 1_000)} s`);
  }, POLL_MS).unref();
  kept.ending.addEventListener("abort", () => clearInterval(timer));
  return kept;
}
