/** The pool's decisions as pure functions: what happens to a result, and how many tasks to pull. */

const CIRCUIT_PAUSE_MS = { first: 60_000, max: 3_600_000 };

/** Returns how long to pause a circuit whose prover runs a different program than the registered one. */
export function circuitPauseMs(earlier_pauses: number): number {
  return Math.min(CIRCUIT_PAUSE_MS.first * 2 ** earlier_pauses, CIRCUIT_PAUSE_MS.max);
}

/** With these codes, the cluster refuses the lease or the proof permanently. All other errors can be temporary. */
const DEFINITE: ReadonlySet<string> = new Set([
  "lease-unknown",
  "lease-superseded",
  "proof-mismatch",
  "proof-invalid",
  "worker-unknown",
  "boot-superseded",
  "invalid-request",
  "too-large",
]);

/**
 * Decides what to do with a result that the cluster has answered with an error. `repeat` sends it again, and `drop` discards it. `keep` leaves
 * it on disk, because the cluster is being restored from a backup, and may yet import the task.
 * @param same_cluster whether the answer is from the cluster that granted the lease
 */
export function afterRefusal(code: string, same_cluster: boolean): "repeat" | "keep" | "drop" {
  if (!DEFINITE.has(code)) return "repeat";
  return code === "lease-unknown" && !same_cluster ? "keep" : "drop";
}

/**
 * Decides what to do about the cluster's instruction for a lease in a heartbeat's answer. `stop` ends a running proof, but still delivers a
 * finished result. `drop` also discards the result. `lost` is ignored if it comes from another cluster than the one that granted the lease,
 * because a cluster that is being restored calls every lease lost until it has imported the backup.
 */
export function afterDirective(
  directive: "continue" | "cancel" | "lost",
  same_cluster: boolean,
): "go-on" | "stop" | "drop" {
  if (directive === "cancel") return "drop";
  return directive === "lost" && same_cluster ? "stop" : "go-on";
}

/**
 * The pool sends an extra heartbeat about a lease's phase (such as downloading or waiting) only when the phase has lasted this long. A lease
 * that is younger than this can also start its proof without the cluster's confirmation.
 */
export const FRESH_MS = 1_000;

/**
 * Whether a proof may start without a heartbeat that confirms its lease first. Newer clusters (`phases` is true) know which leases are only
 * prefetched, and can revoke them, to give the task to an idle worker or because its circuit is paused. With such a cluster, only a recent
 * lease that was never reported as waiting may skip the confirmation.
 */
export function startsUnasked(lease: {
  readonly phases: boolean;
  readonly held_ms: number;
  readonly reported_waiting: boolean;
}): boolean {
  return !lease.phases || (lease.held_ms < FRESH_MS && !lease.reported_waiting);
}

/** The time from the end of a proof until the pool has the lease that replaces it, with a wide margin. */
const TURNAROUND_MS = 1_000;
const DEPTH_MAX = 6;

/**
 * Returns how many tasks to prefetch for each proving slot: enough to keep the slot busy until the next task has arrived with its files. The
 * worker must register again for each change, so there is hysteresis: the number falls only when it is four times too high.
 */
export function prefetchDepth(before: number, fetch_ms: number, proof_ms: number): number {
  const needed = (TURNAROUND_MS + fetch_ms) / Math.max(proof_ms, 1);
  return needed <= before && needed >= before / 4 ? before : Math.min(Math.ceil(needed), DEPTH_MAX);
}

export const LEASES_MAX = 1_000;

export interface LeaseCounts {
  /** The number of leases that the worker has registered to hold: one for each proving slot, and those for prefetched tasks. */
  readonly places: number;
  /** The leases that count against `places`. A lease no longer counts once its result is saved on disk and the cluster knows of its delivery. */
  readonly placed: number;
  /** The number of all leases that the pool holds. */
  readonly held: number;
  /** Leases whose proof has not begun. */
  readonly unstarted: number;
  /** The number of unstarted leases that may wait. */
  readonly prefetch: number;
  /** Proofs that could begin now, by the machine's memory and `MAX_PROOFS`. */
  readonly room: number;
}

export function leasesToPull({ places, placed, held, unstarted, prefetch, room }: LeaseCounts): number {
  return Math.max(0, Math.min(places - placed, room + prefetch - unstarted, LEASES_MAX - held));
}
