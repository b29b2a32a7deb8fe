/** The messages between the main thread and a proving thread. */

import type { ListedInput } from "../../src/proofs/input-list.ts";
import type { HelpLink } from "./built-in/helpers.ts";
import type { LoadedKey, ProofSizes } from "./built-in/protocols.ts";
import type { CircuitFiles } from "./files/built-in-files.ts";
import type { ProverErrorCode } from "../failures/prover-error.ts";
import type { ProofJob } from "../contract/proof-job.ts";
import type { WitnessPlan } from "./calculator/witness-plan.ts";

/** Paths of the files of one task. */
export interface TaskFiles {
  /** JSON with more private signals. */
  readonly input?: string | undefined;
  /** A `.wtns` file, which replaces the calculation. */
  readonly witness?: string | undefined;
}

export interface ThreadProof {
  readonly proof: Record<string, unknown>;
  readonly public_inputs: readonly string[];
}

export interface ThreadJob extends Pick<ProofJob, "circuit" | "task_id" | "input" | "max_runtime_ms"> {
  /** Paths of the files of a registered circuit. Those of built-in circuits are in this project. */
  readonly files?: CircuitFiles;
  /** The registered hash of `files.wasm`. */
  readonly wasm_sha256?: string | undefined;
  /** Bypasses the thread's cached calculator: the wasm is read, hashed and compiled again, unmodified. */
  readonly original_wasm?: boolean;
  /** Where to write the circuit's `log()` output. Only `--try` sets this, together with `original_wasm`. */
  readonly log_file?: string;
  /** The circuit's input list, for error messages. */
  readonly inputs?: readonly ListedInput[] | undefined;
  /** Set by the dispatcher if the calculator has been recompiled, or may be later. */
  readonly plan?: WitnessPlan;
  /** Path of a Noir program, whose witness the thread writes to `witness_file`. */
  readonly noir?: string;
  readonly task_files?: TaskFiles | undefined;
  /** The public signals that the witness must have; null where any value is right. */
  readonly expected?: readonly {
    readonly name: string;
    readonly value: string | null;
    readonly is_input?: boolean;
  }[];
  /** If set, the thread only writes the witness to this file. */
  readonly witness_file?: string;
  /** If set, the thread only writes the input for a witness command, with all values reduced modulo `order`. */
  readonly signals_file?: { readonly path: string; readonly order: bigint };
  /** The written witness must fit the zkey. Commands can have keys in other formats. */
  readonly for_zkey?: true;
  /** If set, the thread only verifies this Groth16 proof on BN254, which rapidsnark has made. */
  readonly to_verify?: ThreadProof;
  /** If set, the thread only loads the key for the built-in prover. */
  readonly load_key?: true;
  /** snarkjs replaces the built-in prover after a failure. Its reservation covers no further threads, and nothing that outlasts the proof. */
  readonly is_fallback?: boolean;
  /** If the job yields no valid proof, its result is `Unproved` with a fingerprint, instead of an error. */
  readonly diagnose?: boolean;
  /** The wasm and the zkey are known not to match, so a diagnosis doesn't need snarkjs. */
  readonly is_mismatched?: boolean;
  /** The loaded key may come from a damaged file, so every diagnosis needs snarkjs, which reads the current one. */
  readonly is_key_suspect?: boolean;
}

export interface ThreadOrder extends ThreadJob {
  /** How many cores snarkjs may use. */
  readonly cores: number;
  /** Absent if the built-in prover must not be used. */
  readonly built_in?: { readonly key: LoadedKey; readonly helpers: HelpLink } | undefined;
}

export interface Unproved {
  readonly type: "unproved";
  /** See fingerprint.ts. It is absent if nothing shows that the witness is wrong. */
  readonly fingerprint?: string | undefined;
}

export type ThreadResult =
  | Unproved
  | { readonly type: "written" | "verified" }
  | (ThreadProof & { readonly type: "proved"; readonly duration_ms: number });

/** Errors are values, because they lose their class on the way to the main thread. */
export type ThreadAnswer =
  | (ThreadResult & Partial<ProofSizes>)
  | { readonly type: "loaded"; readonly key: LoadedKey }
  /** The built-in prover does not accept this key. */
  | { readonly type: "unsuited" }
  /** There is no proof, but the cached calculator was at fault. The job should be rerun with `original_wasm`. */
  | { readonly type: "miscalculated" }
  | {
      readonly type: "failed";
      readonly code: ProverErrorCode;
      readonly message: string;
      readonly unsatisfiedKey?: boolean;
    };
