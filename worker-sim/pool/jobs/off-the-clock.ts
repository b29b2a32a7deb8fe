/**
 * Stops the cluster's clock while a proof that has started must wait, for example because the pool's threads are
 * calculating witnesses for commands.
 *
 * Heartbeats list such a lease as fetching if it has a time limit. Unlike a waiting task, it isn't moved to
 * another worker, which would waste the work done so far. Once it is listed as proving again, its time
 * limit starts over.
 */
import type { OffTheClock } from "../../contract/prover.ts";
import type { Job, Jobs } from "./jobs.ts";

/** A shorter wait isn't worth two heartbeats. */
const NEGLIGIBLE_MS = 20;

/** @param report Sends a heartbeat now. */
export function offTheClockOf(job: Job, jobs: Jobs, report: () => void): OffTheClock {
  let hasReason = false;
  function setReason(reason: string | undefined): void {
    hasReason = reason !== undefined;
    jobs.note(job, reason);
    if (job.lease.max_runtime_ms === undefined) return;
    job.is_off_the_clock = hasReason;
    if (!hasReason) job.proving_since = performance.now();
    report();
  }

  return async (reason, wait) => {
    const timer = setTimeout(setReason, NEGLIGIBLE_MS, reason);
    try {
      return await wait;
    } finally {
      clearTimeout(timer);
      if (hasReason) setReason(undefined);
    }
  };
}
