/** The interface between a pool and its provers, whether they run in threads, as commands or as functions. */
import type { Measured } from "../failures/prover-error.ts";
import type { AdmissionHandle } from "./admission-handle.ts";
import type { ProofJob } from "./proof-job.ts";

export interface Proved {
  /** The proof, in the format of the circuit's proof system. */
  readonly proof: Record<string, unknown>;
  /**
   * The public inputs as canonical decimals, in the circuit's order. Empty for a zkVM program, whose output
   * is part of its proof.
   */
  readonly public_inputs: readonly string[];
  /** The time spent calculating the witness and proving, excluding the wait for a thread. */
  readonly duration_ms: number;
  /**
   * For an external circuit, the path of the result file or directory, which is delivered instead of `proof`.
   */
  readonly output?: string;
  /** The fingerprint of the witness command, if one has calculated the witness. */
  readonly calculator?: string;
  readonly measured?: Measured;
  /**
   * Tells the prover whether the cluster accepted the proof, so that it can detect a program or GPU that has
   * started to produce invalid proofs.
   */
  readonly onVerdict?: (accepted: boolean) => Promise<Measured>;
}

/**
 * Awaits something that a running proof needs, without spending the task's time limit on it.
 *
 * @param reason An explanation for users, which the pool sends to the cluster.
 */
export type OffTheClock = <Result>(reason: string, wait: Promise<Result>) => Promise<Result>;

export interface ProveOptions {
  readonly signal?: AbortSignal;
  /**
   * Local paths of the task's files, keyed by name. If omitted, the prover downloads the files listed in the
   * job.
   */
  readonly files?: Readonly<Record<string, string>> | undefined;
  /** The expected hashes of the entries in `files` that were submitted with the task. */
  readonly hashes?: ReadonlyMap<string, string> | undefined;
  /** Called with the progress from 0 to 1, if the prover knows it. */
  readonly onProgress?: (share: number) => void;
  readonly turn?: AdmissionHandle | undefined;
  /**
   * Called and awaited before snarkjs starts proving, so that the pool can reserve the memory that snarkjs
   * needs.
   */
  readonly beforeSnarkjs?: (() => Promise<void>) | undefined;
  readonly offTheClock?: OffTheClock | undefined;
}

export interface Prover {
  /** The circuits that this prover can prove now. */
  readonly circuits: readonly { readonly name: string; readonly vk_hash: string }[];
  /**
   * Waits for a free thread, and generates the proof. Rejects with a `ProverError` on failure. If `signal` is
   * aborted, it rejects with an `AbortError`, and the thread is immediately terminated and replaced.
   */
  prove(job: ProofJob, options?: ProveOptions): Promise<Proved>;
  /**
   * Whether `prove` downloads this job's files first and then requests admission through `turn`. If false,
   * the pool admits the job before it calls `prove`.
   */
  takesTurn?(job: ProofJob): boolean;
  /**
   * Estimates how many milliseconds it would take to switch to each circuit after proving the circuits in
   * `coming`. Returns undefined if switching has a cost that hasn't been measured yet.
   */
  changeCosts?(coming: readonly string[]): Record<string, number> | undefined;
  /** The number of slots that are temporarily disabled because they appear to be broken. */
  readonly slotsInCooldown?: number;
  /** Cancels all running proofs, which reject with an `AbortError`. */
  close(): Promise<void>;
}
