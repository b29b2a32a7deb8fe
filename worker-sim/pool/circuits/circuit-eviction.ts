/**
 * Decides which circuits to evict so that another one fits on the pool's disk and in its worker's
 * registration.
 */

/**
 * A circuit with tasks stays loaded for at least this multiple of its load time, so the pool spends about a
 * tenth of its time switching circuits.
 */
const TIME_SLICE_PER_LOAD = 10;

export interface Usage {
  /** Whether the circuit has tasks waiting in the cluster. */
  readonly is_wanted: boolean;
  /**
   * The time since the pool last held a lease for the circuit, or Infinity if it hasn't held one since
   * loading it.
   */
  readonly unused_ms: number;
  readonly served_ms: number;
  readonly load_ms: number;
  /** Whether the circuit's worker holds any lease. */
  readonly is_worker_busy: boolean;
}

export interface EvictionTimeouts {
  /**
   * A circuit counts as idle after this long without a lease. The delay keeps it from being evicted in the
   * short gaps between a client's tasks.
   */
  readonly idle_ms: number;
  readonly turn_ms_min: number;
}

export function isIdle({ is_wanted, unused_ms }: Usage, { idle_ms }: EvictionTimeouts): boolean {
  return !is_wanted && unused_ms >= idle_ms;
}

/**
 * Whether a circuit has been served long enough to be evicted even though it has tasks. Returns false while
 * its first task is still waiting for a slot.
 */
export function hasUsedTimeSlice(usage: Usage, { turn_ms_min }: EvictionTimeouts): boolean {
  const { served_ms, load_ms, unused_ms, is_worker_busy } = usage;
  const isOver = served_ms >= Math.max(turn_ms_min, TIME_SLICE_PER_LOAD * load_ms);
  return isOver && (unused_ms < Infinity || !is_worker_busy);
}

export interface Holder {
  readonly files: readonly { readonly sha256: string; readonly bytes: number }[];
}

export interface Shortage<Circuit> {
  readonly bytes: number;
  /** Set if a worker has reached its circuit limit. Returns whether a circuit counts toward that limit. */
  readonly countsTowardLimit: ((circuit: Circuit) => boolean) | undefined;
}

/**
 * Picks `candidates` in order until evicting them would resolve the shortage. Returns undefined if even all
 * of them aren't enough.
 *
 * @param holders All circuits that need their files, including the candidates. A shared file is freed only
 *   when its last holder is evicted.
 */
export function evictionsFor<Circuit extends Holder>(
  shortage: Shortage<Circuit>,
  candidates: readonly Circuit[],
  holders: readonly Holder[],
): readonly Circuit[] | undefined {
  const users = new Map<string, number>();
  for (const { sha256 } of holders.flatMap(({ files }) => files))
    users.set(sha256, (users.get(sha256) ?? 0) + 1);
  let { bytes, countsTowardLimit } = shortage;
  const chosen: Circuit[] = [];
  for (const candidate of candidates) {
    const freesCapacity = countsTowardLimit?.(candidate) === true;
    if (!freesCapacity && (bytes <= 0 || candidate.files.length === 0)) continue;
    chosen.push(candidate);
    if (freesCapacity) countsTowardLimit = undefined;
    for (const file of candidate.files) {
      const left = (users.get(file.sha256) ?? 1) - 1;
      users.set(file.sha256, left);
      if (left === 0) bytes -= file.bytes;
    }
  }
  return bytes <= 0 && countsTowardLimit === undefined ? chosen : undefined;
}
