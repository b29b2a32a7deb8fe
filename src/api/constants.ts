/**
 * Constants that clients need at runtime. This file must not import any schemas, so that they stay out of
 * client bundles.
 */
import { type EndedStatus, TASK_STATUSES } from "../state-machine/task-status.ts";

/** Maximum duration of a long poll. */
export const WAIT_S_MAX = 25;

/** Number of tasks that one request can wait for. */
export const WAITED_TASKS_MAX = 5_000;
/** The maximum number of tasks or operations in one batch. */
export const BATCH_ITEMS_MAX = 500;

export const FILE_BYTES_MAX = 64_000_000_000;

/** The `cursor` to pass in the first request of a paginated bulk action. */
export const FIRST_CURSOR = "start";

export const NODE_ID = /^coordinator-[1-9]\d{0,3}$/;
/** The replica of a single server. */
export const FIRST_REPLICA = "coordinator-1";

export const taskStatuses = TASK_STATUSES;

/**
 * The terminal statuses, which only a retry can change. `satisfies` keeps them in sync with the state
 * machine's status table, without adding that table to client bundles.
 */
export const endedStatuses: ReadonlySet<string> = new Set(
  Object.keys({ completed: true, failed: true, cancelled: true, expired: true } satisfies Record<
    EndedStatus,
    true
  >),
);

/**
 * How much each public signal adds to the timeout of a request that verifies a proof. This is several times
 * the cost on the slowest curve.
 */
export const MS_PER_SIGNAL = 5;
/**
 * The maximum extra timeout for a request that validates a verifying key, which can have thousands of points.
 */
export const KEY_CHECK_MS_MAX = 30_000;

/** The response header in which an event stream reports its heartbeat interval. */
export const HEARTBEAT_HEADER = "x-heartbeat-ms";
/** The response header that contains the `seq` of the newest event. Stale reads omit it. */
export const LATEST_SEQ_HEADER = "x-latest-seq";

/** The number of hexadecimal digits in the fingerprint of a witness calculator. */
export const CALCULATOR_DIGITS = 16;
