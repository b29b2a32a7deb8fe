/** Decides which circuits a pool drops so that another one fits, on its disk and in its registration. */

/** A circuit with tasks keeps its place for this many times the time of loading it, so the pool spends about a tenth of its time on changes. */
const TURN_PER_LOAD = 10;

export interface Usage {
  /** Whether tasks of the circuit wait in the cluster. */
  readonly is_wanted: boolean;
  /** The time since the pool last held a lease of the circuit. Infinity if it has held none since it loaded the circuit. */
  readonly unused_ms: number;
  readonly served_ms: number;
  readonly load_ms: number;
  /** Whether the circuit's worker holds any lease. */
  readonly is_worker_busy: boolean;
}

export interface EvictionTimeouts {
  /** A circuit is idle after this time without a lease. It covers the gap between a caller's consecutive tasks. */
  readonly idle_ms: number;
  readonly turn_ms_min: number;
}

export function isIdle({ is_wanted, unused_ms }: Usage, { idle_ms }: EvictionTimeouts): boolean {
  return !is_wanted && unused_ms >= idle_ms;
}

/** A circuit whose first task still waits for a slot has not had its turn. */
export function hasHadTurn(usage: Usage, { turn_ms_min }: EvictionTimeouts): boolean {
  const { served_ms, load_ms, unused_ms, is_worker_busy } = usage;
  const is_over = served_ms >= Math.max(turn_ms_min, TURN_PER_LOAD * load_ms);
  return is_over && (unused_ms < Infinity || !is_worker_busy);
}

export interface Holder {
  readonly files: readonly { readonly sha256: string; readonly bytes: number }[];
}

export interface Shortage<Circuit> {
  readonly bytes: number;
  /** Set if a worker's registration is full. It says which circuits have a place there. */
  readonly hasPlace: ((circuit: Circuit) => boolean) | undefined;
}

/**
 * Returns the first `candidates` that end the shortage, or undefined if all of them do not.
 * @param holders all circuits that need their files, among them the candidates. A file is freed only with its last holder
 */
export function evictionsFor<Circuit extends Holder>(
  shortage: Shortage<Circuit>,
  candidates: readonly Circuit[],
  holders: readonly Holder[],
): readonly Circuit[] | undefined {
  const users = new Map<string, number>();
  for (const { sha256 } of holders.flatMap(({ files }) => files))
    users.set(sha256, (users.get(sha256) ?? 0) + 1);
  let { bytes, hasPlace } = shortage;
  const chosen: Circuit[] = [];
  for (const candidate of candidates) {
    const frees_place = hasPlace?.(candidate) === true;
    if (!frees_place && (bytes <= 0 || candidate.files.length === 0)) continue;
    chosen.push(candidate);
    if (frees_place) hasPlace = undefined;
    for (const file of candidate.files) {
      const left = (users.get(file.sha256) ?? 1) - 1;
      users.set(file.sha256, left);
      if (left === 0) bytes -= file.bytes;
    }
  }
  return bytes <= 0 && hasPlace === undefined ? chosen : undefined;
}
