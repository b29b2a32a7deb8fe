// The interface that built-in circuits implement: an input schema, a task's public statement, the prover's
// witness input, and proof verification. The cluster always computes the statement itself instead of trusting
// the prover's.

import type { z } from "zod";
import type { CanonicalInput } from "../inputs/canonical.ts";
import type { Verdict } from "../verification/malformed.ts";
import type { Narrowing } from "../verification/narrowing.ts";
import type { Steps } from "../verification/steps.ts";

export interface Statement {
  /** The public signals in the circuit's order, as canonical decimal strings below the field order. */
  readonly public_inputs: readonly string[];
  /** The root as "0x" followed by 64 hex digits. Only set for circuits with a Merkle tree. */
  readonly merkle_root?: string;
}

/** Describes a public signal, for clients that verify proofs themselves. */
export interface Signal {
  readonly name: string;
  readonly meaning: string;
}

/** All signals of the circuit by name, including private ones. Values are elements of the field. */
export type WitnessInput = Readonly<Record<string, bigint | readonly bigint[]>>;

/**
 * Explains why a well-formed input can't be proved, for example because a signature or Merkle path is wrong.
 */
export interface Contradiction {
  /** The field of the submission that is wrong. */
  readonly field: string;
  /**
   * The part of the error message that follows the field name, such as "is not …". It must not contain
   * values, because inputs are private.
   */
  readonly detail: string;
}

export interface Circuit<Input extends CanonicalInput = CanonicalInput> {
  /** The name used in routes and leases, such as "merkle". */
  readonly name: string;
  /** The name used in task records, such as "merkle_proof". */
  readonly circuit_type: string;
  /** A one-sentence summary of what the circuit proves. */
  readonly description: string;
  /** SHA-256 of the verifying key's canonical JSON, 64 hex digits. Workers send it when they register. */
  readonly vk_hash: string;
  /** Set if the circuit's key has been replaced. */
  readonly narrowing?: Narrowing | undefined;
  /** The verifying key, in snarkjs format. */
  readonly verifying_key: unknown;
  /** How the keys were generated. With "dev-single-party", the person who generated them can forge proofs. */
  readonly setup: string;
  /** The public signals, in order. */
  readonly signals: readonly Signal[];
  /**
   * Validates the circuit's own fields of a submission and makes them canonical; other fields are dropped.
   */
  readonly input: z.ZodType<Input>;
  /**
   * Set if computing the statement takes only microseconds. Other circuits need Poseidon hashes, which take
   * milliseconds.
   */
  readonly quick?: true;
  /**
   * Runs the checks that are too slow for the `input` schema. Returns undefined if the input can be proved.
   */
  contradiction(input: Input): Steps<Contradiction | undefined>;
  /**
   * Computes a task's public statement. This runs once, at submission, and can take a few hundred
   * milliseconds for a large input. `input` must already have been parsed by the schema. `blinding` is a
   * decimal string from `newBlinding`.
   */
  statement(task: {
    readonly task_id: string;
    readonly input: Input;
    readonly blinding: string;
  }): Steps<Statement>;
  /**
   * Builds the input for the prover's witness calculator. `input` arrives over the network, so this validates
   * it again and throws if it is invalid. `context` is the task's context, and `blinding` is at most 248 bits
   * long.
   */
  witness(task: {
    readonly input: unknown;
    readonly blinding: bigint;
    readonly context: bigint;
  }): WitnessInput;
  /**
   * Compares the submitted signals with the expected ones as strings, then verifies the proof. Never throws,
   * whatever the input. Proofs can be re-randomized, so don't use a proof's bytes to identify it.
   */
  verify(proof: unknown, publicInputs: unknown, expected: readonly string[]): Verdict;
  verifyInSteps(proof: unknown, publicInputs: unknown, expected: readonly string[]): Steps<Verdict>;
}
