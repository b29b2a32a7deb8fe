/**
 * Detects backward jumps of the wall clock. After one, a running Durable Object's time freezes until the
 * clock catches up. Its timers stop, so a follower wouldn't notice a dead leader. We check from Node, because
 * workerd has no monotonic clock.
 */
import { LOCAL_STEP_BACK_MS_MAX, STEP_BACK_MS_MAX } from "../../src/replica/consensus/steady-clock.ts";
import type { Supervisor } from "./supervisor.ts";

const POLL_MS = 250;
const READING_MS_MAX = 50;

/**
 * Returns the offset between the wall clock and the monotonic clock. Retries if the process stalled between
 * the two readings, which would look like a jump.
 */
function offsetNow(): number {
  for (;;) {
    const began = performance.now();
    const wall = Date.now();
    if (performance.now() - began <= READING_MS_MAX) return wall - began;
  }
}

/** Restarts a supervised workerd whenever the wall clock jumps backward. */
export function restartOnClockJump(supervisor: Supervisor, { isLocal = false } = {}): Supervisor {
  let offset = offsetNow();
  const timer = setInterval(() => {
    const before = offset;
    offset = offsetNow();
    const backMs = before - offset;
    if (backMs > (isLocal ? LOCAL_STEP_BACK_MS_MAX : STEP_BACK_MS_MAX))
      supervisor.restart(`had its clock set back by ${Math.round(backMs / 1_000)} s`);
  }, POLL_MS).unref();
  supervisor.ending.addEventListener("abort", () => clearInterval(timer));
  return supervisor;
}
