/**
 * Shuts down a pool that has been idle for a configured time. The pool decides this itself, because an
 * autoscaler can't tell which machine is idle.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { PoolLog } from "../log.ts";
import type { Spool } from "./delivery/spool.ts";
import type { PoolMetrics } from "./metrics.ts";

const POLL_MS = 100;
/**
 * The idle timer starts after the first successful pull, or after this long at the latest. That way, a pool
 * that never reaches its cluster still exits.
 */
const START_MS = 60_000;
/**
 * How long an idle pool keeps running after a restore if it has a result that the restored cluster doesn't
 * recognize. The cluster may still assign it that task. After this time, we assume that the task isn't in the
 * backup or is running elsewhere.
 */
const AFTER_IMPORT_MS = 600_000;

export interface IdleExitOptions {
  readonly idle_exit_ms: number;
  /** Whether the pool holds a lease or is downloading a circuit. */
  readonly isBusy: () => boolean;
  readonly hasPulled: () => boolean;
  readonly metrics: Pick<PoolMetrics, "count">;
  readonly spool: Pick<Spool, "kept" | "redeliveries">;
  readonly drain: () => void;
  readonly log: PoolLog;
}

/**
 * Calls `drain` once the pool has been idle for `idle_exit_ms` since its last accepted proof. Failures don't
 * reset the timer, because the retries of one unprovable task would otherwise keep every rented machine
 * running.
 */
export async function drainWhenIdle(options: IdleExitOptions, signal: AbortSignal): Promise<void> {
  const { idle_exit_ms, isBusy, hasPulled, metrics, spool, drain, log } = options;
  const startedBy = performance.now() + START_MS;
  let idleMs = 0;
  let proofs = 0;
  let warned = false;
  while (await sleep(POLL_MS, true, { signal }).catch(() => false)) {
    if (metrics.count("taken") > proofs) idleMs = 0;
    proofs = metrics.count("taken");
    if (isBusy() || (!hasPulled() && performance.now() < startedBy)) continue;
    idleMs += POLL_MS;
    if (idleMs < idle_exit_ms) continue;
    const awaited = [...spool.kept.values()].filter(
      ({ imported_at = Infinity }) => performance.now() - imported_at < AFTER_IMPORT_MS,
    );
    const results = awaited.length + spool.redeliveries.size;
    if (results === 0) {
      log("no work, so the pool is exiting", { idle_exit_ms });
      return drain();
    }
    if (!warned)
      log(
        "no work, but the pool will keep running until its spooled results are delivered",
        { results },
        "warn",
      );
    warned = true;
  }
}
