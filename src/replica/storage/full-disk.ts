/**
 * Keeps the replica of a host whose disk is full from restarting in a loop. The runtime ends its instance at the failed write and
 * tells only the caller, and nothing can be stored. So the entrance for other hosts notes it here, in the memory of the process.
 */
import { log } from "../../telemetry/log.ts";

const PAUSE_MS_MIN = 1_000;
const PAUSE_MS_MAX = 16_000;
/** A disk that is full again after this time is reported anew. */
const FORGOTTEN_MS = 600_000;
const REASON = "the database or disk is full (SQLITE_FULL). This replica is offline until you free up space";

let pause_ms = 0;
let until = 0;

/** Begins a pause, which is twice as long as the one before. */
export function noteFullDisk(replica: string, now: number): void {
  if (now < until) return;
  const isNew = now - until > FORGOTTEN_MS;
  if (isNew) log({ level: "error", replica, message: `replica: ${REASON}` });
  pause_ms = isNew ? PAUSE_MS_MIN : Math.min(2 * pause_ms, PAUSE_MS_MAX);
  until = now + pause_ms;
}

/** Why the replica must not be started now. */
export function fullDiskReason(now: number): string | undefined {
  return now < until ? REASON : undefined;
}
