/**
 * How many bytes each part of a replica may use. The platform allows 2 MB for a row, 10 GB for a database, and 128 MB of memory for an
 * isolate, in which all replicas of a group may run together with the router. All replicas apply the same entries, so what is too
 * large for one of them would end all.
 *
 * Memory in MB, for three replicas in one isolate:
 *
 * | part                                                | each | all |
 * | code, requests and answers                          |      |  16 |
 * | commands that wait on the leader for the next batch |      |   8 |
 * | log entries that a follower may soon ask for        |    2 |   6 |
 * | records changed since the last checkpoint           |    4 |  12 |
 * | records and index entries ({@link recordLimits})    |   28 |  84 |
 */
import type { Configuration } from "../config/configuration.ts";
import { overlappingHints } from "../config/regions.ts";

const MB = 1_000_000;

/** The limit for the body of a row. The other columns are small. */
export const ROW_BYTES_MAX = 1_900_000;
/** A command is stored in a row of the log, and most of it again in a row of a table. */
export const COMMAND_BYTES_MAX = ROW_BYTES_MAX;
/** A batch has one row of the log. Only a batch of one command may be larger. */
export const BATCH_BYTES_MAX = MB;

/** The limit for the commands that wait for the next batch. */
export const QUEUE_BYTES_MAX = 8 * MB;
/** The limit for the log entries in memory. */
export const LOG_CACHE_BYTES_MAX = 2 * MB;
/**
 * The limit for log entries that are applied and in no checkpoint. Memory holds the records that they changed, and a start
 * applies them again.
 */
export const PENDING_BYTES_MAX = 4 * MB;
/** The limit for such entries while a snapshot is being sent, which postpones checkpoints. */
export const POSTPONED_BYTES_MAX = 8 * MB;
/** The limit for the log entries that are in a checkpoint and kept for followers. */
export const LOG_TAIL_BYTES_MAX = 32 * MB;

/** Memory for everything but records, of all replicas together. */
const OTHER_MEMORY_MB = 44;
/** Commands that create records are refused when this share of the memory for records is used. */
const MEMORY_SHARE = 0.75;
/** They are also refused at this share of the storage, because a snapshot from another replica is stored beside the tables in use. */
const STORAGE_SHARE = 0.45;

export interface RecordLimits {
  /** The memory that records and index entries may take. */
  readonly memory_bytes: number;
  readonly database_bytes: number;
}

/** Above these limits the leader refuses commands that create records. */
export function recordLimits({
  memory_mb,
  storage_mb,
  location_hints,
  replicas,
}: Configuration): RecordLimits {
  // Replicas in different places do not run in one isolate.
  const apart = location_hints.length === replicas && overlappingHints(location_hints) === undefined;
  const memory_mb_each = (memory_mb - OTHER_MEMORY_MB) / (apart ? 1 : replicas);
  return {
    memory_bytes: Math.floor(memory_mb_each * MEMORY_SHARE * MB),
    database_bytes: Math.floor(storage_mb * STORAGE_SHARE * MB),
  };
}
