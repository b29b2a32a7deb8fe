/** What clients need at run time. This file imports no schemas, so that a bundle of the client contains none. */
import { type EndedStatus, TASK_STATUSES } from "../state-machine/task-status.ts";

/** Maximum duration of a long poll. */
export const WAIT_S_MAX = 25;

/** Number of tasks that one request can wait for. */
export const WAITED_TASKS_MAX = 5_000;

export const FILE_BYTES_MAX = 64_000_000_000;

/** The `cursor` with which a bulk action in parts begins. */
export const FIRST_CURSOR = "start";

export const taskStatuses = TASK_STATUSES;

/** Final statuses. Only a retry changes them. The compiler compares them with the table, which the client then need not bundle. */
export const endedStatuses: ReadonlySet<string> = new Set(
  Object.keys({ completed: true, failed: true, cancelled: true, expired: true } satisfies Record<
    EndedStatus,
    true
  >),
);

/** More time for a request that verifies a proof: several times what a public signal costs on the slowest curve. */
export const MS_PER_SIGNAL = 5;
/** More time for a request that checks a verifying key, which can have thousands of points. */
export const KEY_CHECK_MS_MAX = 30_000;

/** This header of an event stream has the time between its heartbeats. */
export const HEARTBEAT_HEADER = "x-heartbeat-ms";

/** The number of hexadecimal digits in the fingerprint of a witness calculator. */
export const CALCULATOR_DIGITS = 16;
