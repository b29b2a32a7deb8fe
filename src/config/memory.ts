/**
 * Divides an isolate's memory. Cloudflare allows 128 MB, and one isolate may run the router and all the replicas.
 * The `worst-cases` trial tests these estimates under that limit.
 */
import type { Configuration } from "./configuration.ts";
import { overlappingHints } from "./regions.ts";

const MB = 1_000_000;
const MIB = 1_048_576;

/** The router's cache of verifying keys. */
export const KEY_CACHE_BYTES = 8 * MB;
/** The router's cache of the leases that it has granted. */
export const LEASE_CACHE_BYTES = 4 * MB;

/**
 * The router's budgets for request bodies. `received` counts bytes. The others count *weight*, which is the size
 * of a plain text that would take as much memory (see `json-scan.ts`).
 */
export interface BodyLimits {
  /** Large bodies, from their first byte until the response. */
  readonly received: number;
  /** Large bodies that have been parsed. */
  readonly large: number;
  /** Small bodies that have been parsed. They have their own budget, so that they never wait for a batch. */
  readonly small: number;
  /** The lightest bodies, such as most submissions and heartbeats. They wait only for each other. */
  readonly light: number;
  /** The bodies of requests that are sleeping or computing, and clients' waits for tasks. */
  readonly parked: number;
}

/** Enough for one full batch and one completion, next to many small requests and waits for 50,000 tasks. */
export const BODY_LIMITS: BodyLimits = {
  received: 6 * MIB,
  large: 4 * MIB,
  small: 2 * MIB,
  light: MIB,
  parked: 2.5 * MIB,
};
/** A host has no 128 MB limit. Its thread is saturated long before it uses this much. */
export const HOST_BODY_LIMITS: BodyLimits = {
  received: 128 * MIB,
  large: 128 * MIB,
  small: 32 * MIB,
  light: 32 * MIB,
  parked: 32 * MIB,
};

/** The heap of an empty cluster, including the script's text. */
const CODE_BYTES = 14.5 * MB;
/**
 * A body stays in memory as a parsed value and as a command. A queued command's request is still waiting, and the
 * leader limits the commands that outlive their requests (see `proposal-queue.ts`).
 */
const BYTES_PER_WEIGHT = 2;
/** A replica's log cache, its filter of operation IDs, and its copies of the entries that it is processing. */
const REPLICA_BYTES = 11 * MB;
/** Records may use all the rest during an import, so that any cluster's backup can be restored. */
const RESERVED_DURING_IMPORT_BYTES = 44 * MB;
/**
 * New records are accepted up to a fraction of that, which depends on what the other parts leave. The minimum keeps
 * a cluster usable with settings that don't fit, which the manual therefore mustn't recommend.
 */
const RECORDS_SHARE_MIN = 0.5;
const RECORDS_SHARE_MAX = 0.75;

export interface MemoryBound {
  /**
   * One replica rejects new records above this. Its unsaved changes count too. The filters that searches keep
   * must fit in what the records leave, and are dropped as those grow.
   */
  readonly records: number;
  /** One replica rejects an import above this. */
  readonly importedRecords: number;
  /**
   * The memory of an isolate whose backlog, caches and budgets are all full. Hosts may exceed it. It omits about
   * 95 kB for each part that is being uploaded, and the latest chunk of each response that nobody is reading.
   */
  readonly total: number;
}

export function isHost({ hosts }: Configuration): boolean {
  return hosts?.own !== undefined;
}

/** Adds up everything that an isolate holds, and gives the rest to its replicas' records. */
export function memoryBound(configuration: Configuration): MemoryBound {
  const { memory_mb, location_hints, replicas } = configuration;
  // Replicas in different regions can't share an isolate.
  const isApart = location_hints.length === replicas && overlappingHints(location_hints) === undefined;
  const sharing = isApart ? 1 : replicas;
  const { received, large, small, light, parked } = BODY_LIMITS;
  const bodies = received + BYTES_PER_WEIGHT * (large + small + light + parked);
  const others = CODE_BYTES + KEY_CACHE_BYTES + LEASE_CACHE_BYTES + bodies + sharing * REPLICA_BYTES;

  const importedRecords = Math.round((memory_mb * MB - RESERVED_DURING_IMPORT_BYTES) / sharing);
  const left = isHost(configuration) ? Number.POSITIVE_INFINITY : (memory_mb * MB - others) / sharing;
  const [min, max] = [RECORDS_SHARE_MIN * importedRecords, RECORDS_SHARE_MAX * importedRecords];
  const records = Math.floor(Math.min(Math.max(left, min), max));
  return { records, importedRecords, total: others + sharing * records };
}
