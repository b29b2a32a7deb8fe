/** The pool's decisions as pure functions: whose fault a failure is, what becomes of a result, and how many tasks to pull. */
import type { FailureCause } from "../../src/state-machine/records.ts";
import { blamingText } from "./failure-reason.ts";

/** The error codes of a prover that was terminated by SIGTERM, SIGINT or SIGHUP. Shells report a signal as 128 plus its number. */
export const INTERRUPTED: readonly string[] = [
  "killed-SIGTERM",
  "killed-SIGINT",
  "killed-SIGHUP",
  "exit-143",
  "exit-130",
  "exit-129",
];
/** After these failures, no other attempt can succeed. */
const FINAL: readonly string[] = [
  "invalid-input",
  "wrong-registration",
  "wasm-mismatch",
  "input-gone",
  "envelope-unreadable",
  "envelope-invalid",
  "envelope-mismatch",
  "result-to-missing",
];
const EX_TEMPFAIL = "exit-75";
/** These error codes mean a lack of memory. SIGKILL (exit code 137) is included, because the kernel's OOM killer sends it. */
const OF_MEMORY: readonly string[] = ["out-of-memory", "killed-SIGKILL", "exit-137"];
const OF_THE_MACHINE: readonly string[] = [
  "unknown-circuit",
  "key-mismatch",
  "other-program",
  "identity-missing",
  "prover-crashed",
  "files-missing",
  "not-started",
  "disk-limit",
  // The program was built for another processor.
  "killed-SIGILL",
  "exit-132",
  // 71 is EX_OSERR, 126 means that the program cannot be executed, and 127 that the program or a library is missing.
  "exit-71",
  "exit-126",
  "exit-127",
];
/**
 * Matches how C, C++, Rust, Go, Node, Python, CUDA and SP1 report a lack of memory. It does not match a failed assertion inside `malloc`,
 * which means that the program has corrupted its heap.
 */
const NO_MEMORY =
  /out.?of.?memory|(?:cannot|can't|could not|unable to|failed to) (?:alloc|malloc)|failed calling malloc|bad_alloc|AllocError|memory allocation of|allocation failed|executor process was killed externally|Memory(?:Error|Allocation)|[mc]alloc\b(?!\.c|.*assert).{0,40}\bfail/i;
const NO_DISK_OR_GPU =
  /no space left|disk quota exceeded|no CUDA.{0,10}(?:device|GPU)|CUDA_?Error_?No_?Device|no NVIDIA driver|CUDA driver version is insufficient/i;

export interface Blame {
  /** Whose fault the failure is. Only a fault of the task counts against the task's `max_attempts`. */
  readonly cause: FailureCause;
  readonly lacks?: "memory";
  /** Whether the task may succeed elsewhere or later. */
  readonly retryable: boolean;
}

/**
 * Whose fault a failure is.
 * @param output what the prover has printed. Only its fatal error is searched for signs of a machine fault, or its last lines if it has none
 * @param stated the cause, if the prover knows it
 */
export function blame(code: string, output: string, stated?: FailureCause): Blame {
  const text = blamingText(output);
  const memory = OF_MEMORY.includes(code) || NO_MEMORY.test(text);
  const cause = stated ?? causeOf(code, memory || NO_DISK_OR_GPU.test(text));
  const retryable = cause !== "task" || !FINAL.includes(code);
  return { cause, retryable, ...(cause === "machine" && memory && { lacks: "memory" }) };
}

function causeOf(code: string, shortage: boolean): FailureCause {
  if (FINAL.includes(code)) return "task";
  // A command that runs until its time limit has survived any shortage that it has printed.
  if (code === "timed-out") return "task";
  if (code === EX_TEMPFAIL || INTERRUPTED.includes(code)) return "transient";
  return shortage || OF_THE_MACHINE.includes(code) ? "machine" : "task";
}

const ERRORS_UNTIL_RESTART = 3;

/**
 * Whether to restart a long-running prover process after an error. Its state may be broken: a lost GPU context, for example, fails all later
 * proofs.
 */
export function needsRestart(cause: FailureCause, errors_in_a_row: number): boolean {
  return cause === "machine" || errors_in_a_row >= ERRORS_UNTIL_RESTART;
}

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

/**
 * The proving times of a circuit. `first_ms` is that of a proof for which the prover had to load the proving key, and `later_ms` is that of a
 * proof with the key already loaded.
 */
export interface Timings {
  readonly first_ms?: number;
  readonly later_ms?: number;
}

/**
 * Estimates the time to load the proving key of each circuit that is not loaded: the time of its first proof minus that of a later proof. Until
 * a later proof is timed, the whole first proof counts as loading. A circuit that was never proved gets the highest estimate. Returns undefined
 * if no proof has been timed.
 * @param recent the circuits that are loaded, followed by those of the waiting leases. The last `slots` distinct ones count as loaded
 */
export function changeCosts(
  timings: ReadonlyMap<string, Timings>,
  recent: readonly string[],
  slots: number,
): Record<string, number> | undefined {
  const measured = new Map<string, number>();
  for (const [circuit, { first_ms, later_ms = 0 }] of timings)
    if (first_ms !== undefined) measured.set(circuit, Math.max(0, Math.round(first_ms - later_ms)));
  if (measured.size === 0) return undefined;
  const loaded = [...new Set(recent.toReversed())].slice(0, slots);
  const others = [...timings.keys()].filter((circuit) => !loaded.includes(circuit));
  const highest = Math.max(...measured.values());
  return Object.fromEntries(others.map((circuit) => [circuit, measured.get(circuit) ?? highest]));
}
