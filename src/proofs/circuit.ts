// The interface of a circuit: its input schema, the public statement of a task, the witness for the prover, and the verification
// of proofs. The coordinator computes the statement itself and does not accept one from a prover.

import type { z } from "zod";
import type { Rejection } from "./malformed.ts";
import type { Steps } from "./steps.ts";

export type Json = string | number | boolean | null | readonly Json[] | { readonly [key: string]: Json };

/** The output of a circuit's `input` schema: defaults filled in, keys in a fixed order, so that equal content has equal text. */
export type CanonicalInput = { readonly [field: string]: Json };

export interface Statement {
  /** The public signals in the circuit's order, canonical decimals below the field's order. */
  readonly public_inputs: readonly string[];
  /** "0x" and 64 hex digits, for circuits with a Merkle tree. */
  readonly merkle_root?: string;
}

/** Describes a public signal, for clients that verify proofs themselves. */
export interface Signal {
  readonly name: string;
  readonly meaning: string;
}

export type Verdict = { readonly valid: true } | Rejection;

/** All signals of the circuit by name, including private ones. Values are elements of the field. */
export type WitnessInput = Readonly<Record<string, bigint | readonly bigint[]>>;

/** The reason why a valid input has no proof, for example a wrong signature or Merkle path. */
export interface Contradiction {
  /** The field of the submission that is wrong. */
  readonly field: string;
  /** The text continues the field's name, as in "is not …". It must not contain values, because inputs are private. */
  readonly detail: string;
}

export interface Circuit<Input extends CanonicalInput = CanonicalInput> {
  /** Name in routes and leases, like "merkle". */
  readonly name: string;
  /** Name in tasks, like "merkle_proof". */
  readonly circuit_type: string;
  /** The statement that a proof proves, in one sentence. */
  readonly description: string;
  /** SHA-256 of the verifying key's canonical JSON, 64 hex digits. Workers send it when they register. */
  readonly vk_hash: string;
  /** The key is in the format of snarkjs. */
  readonly verifying_key: unknown;
  /** How the keys were generated. With "dev-single-party", the person who generated them can forge proofs. */
  readonly setup: string;
  /** The public signals, in order. */
  readonly signals: readonly Signal[];
  /** Validates the circuit's own fields of a submission and makes them canonical; other fields are dropped. */
  readonly input: z.ZodType<Input>;
  /** The statement takes microseconds. Others need Poseidon hashes, which take milliseconds. */
  readonly quick?: true;
  /** Runs the checks that take milliseconds and are therefore not part of `input`. Returns undefined if the input has a proof. */
  contradiction(input: Input): Steps<Contradiction | undefined>;
  /**
   * The public statement of one task, computed once, at submission; for a large input that takes a few hundred
   * milliseconds. `input` is an output of the schema and is not validated again; `blinding` is decimal, from `newBlinding`.
   */
  statement(task: {
    readonly task_id: string;
    readonly input: Input;
    readonly blinding: string;
  }): Steps<Statement>;
  /**
   * The input of the prover's witness calculator. Validates `input`, which came over the network, and throws if the schema
   * refuses it. `context` is that of the task, `blinding` has 248 bits at most.
   */
  witness(task: {
    readonly input: unknown;
    readonly blinding: bigint;
    readonly context: bigint;
  }): WitnessInput;
  /**
   * Compares the submitted signals with the expected ones as strings, then verifies the proof. Never throws,
   * for any input. A proof can be re-randomised, so its bytes do not identify it.
   */
  verify(proof: unknown, publicInputs: unknown, expected: readonly string[]): Verdict;
  verifyInSteps(proof: unknown, publicInputs: unknown, expected: readonly string[]): Steps<Verdict>;
}
