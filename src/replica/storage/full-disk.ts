/**
 * Keeps a self-hosted replica from crash looping when its disk is full. The runtime terminates the instance
 * at the failed write and reports the error only to the caller, and nothing can be persisted. So the peer
 * entry point, which sees that error, records it here in process memory.
 */
import { log } from "../../telemetry/log.ts";

const BACKOFF_MS_MIN = 1_000;
const BACKOFF_MS_MAX = 16_000;
/** If the disk fills up again after this long, we log it again and reset the backoff. */
const BACKOFF_RESET_MS = 600_000;
const REASON = "the database or disk is full (SQLITE_FULL). This replica is offline until you free up space";

let backoffMs = 0;
let until = 0;

/** Records a disk-full error, and keeps the replica offline for twice as long as last time. */
export function noteFullDisk(replica: string, now: number): void {
  if (now < until) return;
  const isNew = now - until > BACKOFF_RESET_MS;
  if (isNew) log({ level: "error", replica, message: `replica: ${REASON}` });
  backoffMs = isNew ? BACKOFF_MS_MIN : Math.min(2 * backoffMs, BACKOFF_MS_MAX);
  until = now + backoffMs;
}

/** Returns an error message while the replica is backing off after a disk-full error. */
export function fullDiskReason(now: number): string | undefined {
  return now < until ? REASON : undefined;
}
