/** The interface between a pool and its provers, whether they run in threads, as commands or as functions. */
import type { Measured } from "../failures/prover-error.ts";
import type { ProofJob } from "./proof-job.ts";
import type { Turn } from "./turn.ts";

export interface Proved {
  /** The proof has the form of the circuit's system. */
  readonly proof: Record<string, unknown>;
  /** Canonical decimals in the circuit's order. Empty for a program, whose output is part of its proof. */
  readonly public_inputs: readonly string[];
  /** The time for witness and proof, without the wait for a thread. */
  readonly duration_ms: number;
  /** Path of the file or folder that is the result of an external circuit. It takes the place of `proof`. */
  readonly output?: string;
  /** The fingerprint of the witness command, if one has calculated the witness. */
  readonly calculator?: string;
  readonly measured?: Measured;
  /** Call it with the cluster's verdict, because a program or a GPU can begin to make invalid proofs. */
  readonly onVerdict?: (accepted: boolean) => Promise<Measured>;
}

export interface ProveOptions {
  readonly signal?: AbortSignal;
  /** Paths of the files of the task, by name. If absent, those that the job names are downloaded. */
  readonly files?: Readonly<Record<string, string>> | undefined;
  /** The hashes that those of `files` must have which came with the task. */
  readonly hashes?: ReadonlyMap<string, string> | undefined;
  /** Called with the progress from 0 to 1, if the prover knows it. */
  readonly onProgress?: (share: number) => void;
  readonly turn?: Turn | undefined;
  /** Awaited before snarkjs proves, so that the pool can reserve its memory. */
  readonly beforeSnarkjs?: (() => Promise<void>) | undefined;
}

export interface Prover {
  /** The circuits that this prover can prove now. */
  readonly circuits: readonly { readonly name: string; readonly vk_hash: string }[];
  /**
   * Waits for a free thread and proves. Rejects with `ProverError`, or with an `AbortError` when `signal` is aborted: then the
   * thread is ended at once and replaced.
   */
  prove(job: ProofJob, options?: ProveOptions): Promise<Proved>;
  /** Whether `prove` takes the `turn` of this job itself, after its downloads. Otherwise it is called when the turn has come. */
  takesTurn?(job: ProofJob): boolean;
  /**
   * Returns the milliseconds that a change to each circuit costs after the proofs of `coming`. It returns undefined if there are such
   * costs, but none was measured yet.
   */
  changeCosts?(coming: readonly string[]): Record<string, number> | undefined;
  /** The number of slots that take no proofs for now, because they seem broken. */
  readonly slotsInCooldown?: number;
  /** Ends all proofs under way, which reject with an `AbortError`. */
  close(): Promise<void>;
}
