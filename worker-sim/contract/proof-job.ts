// Converts the input of a lease to the input of the circuit's witness calculator. All numbers are checked first, because snarkjs
// reduces numbers above the field's order without an error.

import * as z from "zod";
import type { Sealed } from "../../src/api/sealed.ts";
import { taskContext } from "../../src/proofs/context.ts";
import { parseDecimal } from "../../src/proofs/field.ts";
import { circuitsOf, type WitnessInput } from "../../src/proofs/index.ts";
import type { FileReference } from "../../src/state-machine/file-records.ts";
import type { ParentResult } from "../../src/state-machine/graph-records.ts";
import { ProverError } from "../failures/prover-error.ts";

export interface ProofJob {
  /** With `key`, a file is decrypted after its download. */
  readonly files?:
    | Readonly<Record<string, (FileReference & { readonly key?: string }) | ParentResult>>
    | undefined;
  readonly sealed?: Sealed | undefined;
  /** The condition on the public values of a zkVM, or the conditions of a sealed task as they were submitted. */
  readonly expect?: unknown;
  readonly circuit: string;
  readonly task_id: string;
  /** The fields of the circuit, and `blinding` and `context` as decimal strings. */
  readonly input: unknown;
  /** The input with all digits, if a number of `input` has lost some. */
  readonly input_json?: string | undefined;
  /** The public inputs that the proof must have. Null: the prover determines the value. */
  readonly public_inputs?: readonly (string | null)[];
  /** Only a registered circuit with a signal for the context gets it here. Its `input` does not contain it. */
  readonly context?: string | undefined;
  readonly attempt?: number;
  /** The fingerprints of the witness commands that have accepted proofs of the circuit. */
  readonly calculators?: readonly string[] | undefined;
  readonly max_runtime_ms?: number | undefined;
}

const BLINDING_BOUND = 2n ** 248n;
const secrets = z.object({ blinding: z.string(), context: z.string() });

/**
 * Also computes `context` from the task's id and this prover's key, and compares it with that of the lease. So a coordinator with
 * another key is detected before the proof. Throws `ProverError`.
 */
export function witnessInput({ circuit: name, task_id, input }: Omit<ProofJob, "files">): WitnessInput {
  const circuit = circuitsOf({ bench: true }).get(name);
  if (circuit === undefined) {
    throw new ProverError("unknown-circuit", `this prover has no circuit ${JSON.stringify(name)}`);
  }
  const { blinding, context } = validSecrets(input);
  if (context !== taskContext(name, circuit.vk_hash, task_id)) {
    throw new ProverError(
      "key-mismatch",
      `the context of task ${task_id} doesn't match this pool's verifying key ${circuit.vk_hash}. Check that the pool and the cluster have the same built-in circuits`,
    );
  }
  try {
    return circuit.witness({ input, blinding, context: BigInt(context) });
  } catch (error) {
    throw notAnInput(error);
  }
}

/** The two fields that the coordinator adds to each input. Throws `ProverError`. */
export function validSecrets(input: unknown) {
  try {
    const { blinding, context } = secrets.parse(input);
    const value = parseDecimal(blinding, BLINDING_BOUND);
    if (value === undefined) throw new Error("blinding is not a decimal of at most 248 bits");
    return { blinding: value, context };
  } catch (error) {
    throw notAnInput(error);
  }
}

function notAnInput(error: unknown): ProverError {
  return new ProverError("invalid-input", `the task's input is invalid: ${String(error)}`);
}
