import { setTimeout as sleep } from "node:timers/promises";
import type { WorkerContext } from "./context.ts";

/** The timeout for each step of a shutdown that waits for the cluster. */
const CLOSING_MS = 5_000;
/** Node fires a timer immediately if its delay is longer than this. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** Sleeps for any length of time, including `Infinity`. */
async function sleepLong(ms: number, signal: AbortSignal): Promise<void> {
  for (let leftMs = ms; leftMs >= 0; leftMs -= TIMER_MS_MAX)
    await sleep(Math.min(leftMs, TIMER_MS_MAX), undefined, { signal });
}

/**
 * Shuts a worker down gracefully. Running proofs have `drainMs` to finish. All other tasks are released,
 * which doesn't count as an attempt.
 */
export async function drainWorker(context: WorkerContext, drainMs: number): Promise<void> {
  const { options, lifecycle, jobs, runner } = context;
  const { client, worker_id, log } = options;
  log("draining", { held: jobs.size, drain_ms: drainMs });
  const deadline = sleepLong(drainMs, lifecycle.signal).catch(() => {});
  // An idle worker stops accepting leases immediately, so that a lease in transit doesn't start a proof.
  if (jobs.size === 0) runner.close();
  // Tell the cluster to stop granting leases before aborting the open pull. Otherwise it could grant a lease
  // that the worker never receives.
  const drained = client.workers.drain(worker_id, { retry_for_ms: CLOSING_MS, signal: lifecycle.signal });
  await Promise.race([drained.catch(() => {}), deadline]);
  lifecycle.abortPull();
  runner.close();
  await Promise.race([runner.finished(), deadline]);
  runner.abandon();
  await Promise.race([runner.finished(), sleep(CLOSING_MS, undefined, { signal: lifecycle.signal })]);
  if (jobs.size > 0) log("disconnected without the cluster's acknowledgment", { held: jobs.size }, "warn");
  const signal = AbortSignal.timeout(CLOSING_MS);
  await client.workers.remove(worker_id, { retry_for_ms: 0, signal }).catch((error: unknown) => {
    log("couldn't deregister the worker", { error: String(error) }, "warn");
  });
}
