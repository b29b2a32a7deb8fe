// Converts a leased task's input to the format that the circuit's witness calculator expects. All numbers are
// validated first, because snarkjs silently reduces any that exceed the field order.

import * as z from "zod";
import type { Sealed } from "../../src/api/sealed.ts";
import { circuitsOf, type WitnessInput } from "../../src/proofs/built-in/index.ts";
import { taskContext } from "../../src/proofs/encoding/context.ts";
import { parseDecimal } from "../../src/proofs/encoding/field.ts";
import type { FileReference } from "../../src/state-machine/file-records.ts";
import type { ParentResult } from "../../src/state-machine/graph-records.ts";
import { ProverError } from "../failures/prover-error.ts";

export interface ProofJob {
  /** The task's input files. A file that has a `key` is decrypted after it is downloaded. */
  readonly files?:
    | Readonly<Record<string, (FileReference & { readonly key?: string }) | ParentResult>>
    | undefined;
  /** Receives the hash of each parent's result that the prover fetches, by the parent's task ID. */
  readonly parent_hashes?: Map<string, string> | undefined;
  readonly sealed?: Sealed | undefined;
  /**
   * The expected public values of a zkVM proof or, for a sealed task, the expectations exactly as submitted.
   */
  readonly expect?: unknown;
  readonly circuit: string;
  readonly task_id: string;
  /** The circuit's input fields, plus `blinding` and `context` as decimal strings. */
  readonly input: unknown;
  /** The input as JSON text. Set only if a number in `input` has lost precision. */
  readonly input_json?: string | undefined;
  /** The public inputs that the proof must have. A null entry means that the prover determines that value. */
  readonly public_inputs?: readonly (string | null)[];
  /**
   * The task's context. Set only for a registered circuit with a context signal, because `input` doesn't
   * include the context for such circuits.
   */
  readonly context?: string | undefined;
  readonly attempt?: number;
  /** The fingerprints of the witness commands that have contributed to an accepted proof of this circuit. */
  readonly calculators?: readonly string[] | undefined;
  /** Whether the cluster has accepted a proof for this circuit. */
  readonly proved_before?: boolean | undefined;
  readonly max_runtime_ms?: number | undefined;
}

const BLINDING_BOUND = 2n ** 248n;
const secrets = z.object({ blinding: z.string(), context: z.string() });

/**
 * Builds the witness calculator's input for a built-in circuit. It also recomputes `context` from the task ID
 * and this prover's key, and compares it with the lease's value, so that a cluster with a different key is
 * detected before proving starts.
 *
 * @throws {ProverError} If the circuit is unknown, the keys differ or the input is invalid.
 */
export function witnessInput({ circuit: name, task_id, input }: Omit<ProofJob, "files">): WitnessInput {
  const circuit = circuitsOf({ bench: true }).get(name);
  if (circuit === undefined) {
    throw new ProverError("unknown-circuit", `this prover has no circuit ${JSON.stringify(name)}`);
  }
  const { blinding, context } = parseSecrets(input);
  if (context !== taskContext(name, circuit.vk_hash, task_id)) {
    throw new ProverError(
      "key-mismatch",
      `the context of task ${task_id} doesn't match this pool's verifying key ${circuit.vk_hash}. Check that the pool and the cluster have the same built-in circuits`,
    );
  }
  try {
    return circuit.witness({ input, blinding, context: BigInt(context) });
  } catch (error) {
    throw invalidInputError(error);
  }
}

/**
 * Validates and returns the two fields that the cluster adds to every input. Throws `ProverError` if they are
 * invalid.
 */
export function parseSecrets(input: unknown) {
  try {
    const { blinding, context } = secrets.parse(input);
    const value = parseDecimal(blinding, BLINDING_BOUND);
    if (value === undefined) throw new Error("blinding is not a decimal of at most 248 bits");
    return { blinding: value, context };
  } catch (error) {
    throw invalidInputError(error);
  }
}

function invalidInputError(error: unknown): ProverError {
  return new ProverError("invalid-input", `the task's input is invalid: ${String(error)}`);
}
