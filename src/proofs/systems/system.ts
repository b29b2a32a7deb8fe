// What Troika needs to know about a proof system. To add one: write its folder, state its traits in `catalog.ts`, and follow the compiler
// to `index.ts` and `DEFINITION_RULES`. `circom/system.ts` makes a system of a protocol with verifying keys, and `zkvm/system.ts` one of a zkVM.

import type { z } from "zod";
import type { CanonicalInput } from "../circuit.ts";
import type { Steps } from "../steps.ts";
import type { PublicValuesCondition } from "./zkvm/public-values.ts";

export interface ProofSystem<Schema extends z.ZodType = z.ZodType, Definition = z.output<Schema>> {
  /** The form of what an operator registers: a strict object with a literal `system` and `commonFields`. */
  readonly definition: Schema;
  /** The form of a task's `input`. */
  readonly input: z.ZodType<CanonicalInput>;
  /** Reads the object that a prover's command hands over. */
  readonly output: z.ZodType<ProverOutput>;
  /** Every value of `capability`. */
  readonly capabilities: readonly string[];
  /** Its proofs are not zero-knowledge and the router reads them, so it takes no sealed tasks. */
  readonly reveals_input?: true;
  /** Why this build of the router cannot verify the system's proofs, and what to do; undefined if it can. */
  unavailable?(): string | undefined;
  /** Whether proofs under the definition mean anything. Runs once, at registration, before the functions below. Throws `Malformed`. */
  check(definition: Definition): Steps<Findings>;
  /** Warnings that depend on this build, so that they are not stored. Gets a definition as lists have it, without its key. */
  advisories?(stored: Readonly<Record<string, unknown>>): readonly string[];
  /** What a name stands for forever. Hashes of it are stored, so it must not change for a definition that was valid once. */
  identity(definition: Definition): { readonly key: unknown; readonly signals?: unknown };
  /** How many public signals a prover hands in beside a proof. Limits in bytes count them. */
  signalCount(definition: Definition): number;
  /** What a worker must announce to get tasks. Undefined for what workers proved before they announced any. */
  capability(definition: Definition): string | undefined;
  /** What makes two inputs the same task, if this is not all of them. */
  content?(input: CanonicalInput): CanonicalInput;
  /** Throws `InvalidField`. */
  statement(definition: Definition, task: TaskRequest): RegisteredStatement;
  /** Costs nothing itself, and is kept for the next proof. Takes anything that a prover may send, and throws `Malformed`. */
  verifier(
    definition: Definition,
  ): (statement: RegisteredStatement, submission: Submission) => Steps<Accepted>;
}

export interface Findings {
  /** Signals that commit a proof to the task's input. Where there are none, a prover may prove another input. */
  readonly binds: readonly string[];
  /** For the operator, one sentence each. */
  readonly warnings: readonly string[];
}

export interface TaskRequest {
  /** The input as it was submitted. Circuits read the fields that their signals name; programs take anything, or a file by its URL. */
  readonly input: unknown;
  /** The task's `taskContext`. */
  readonly context: string;
  /** The submitted `expect`, which pins what the prover would determine. */
  readonly expect?: unknown;
}

/** What a proof must say to count for one task. JSON-serialisable: stored with the task. */
export interface RegisteredStatement {
  /** For a circuit one for each public signal, as canonical decimals; null where the prover determines it. Empty for a program. */
  readonly public_inputs: readonly (string | null)[];
  /** Only for a program of a zkVM, where the task says what it expects. */
  readonly public_values?: PublicValuesCondition;
  /** The warnings go into the answer to the submission, and are not stored. */
  readonly warnings?: readonly string[];
}

/** `detail` continues the name of the field, and never shows a value. */
export class InvalidField extends Error {
  readonly field: string;
  readonly detail: string;

  constructor(field: string, detail: string) {
    super(`${field} ${detail}`);
    this.field = field;
    this.detail = detail;
  }
}

export interface ProverOutput {
  readonly proof: Record<string, unknown>;
  readonly public_inputs: readonly string[];
}

/** What a prover hands in. */
export interface Submission {
  /** A circuit's proof as snarkjs writes it, SP1's `{proof, public_values}` or RISC Zero's `{seal, journal}`, or the bytes of a verified file. */
  readonly proof: unknown;
  /** All signals, as decimals. They may be left out where the statement has none. */
  readonly public_inputs?: unknown;
}

/** What a valid proof says. */
export interface Accepted {
  /** All signals, those that the prover determined among them. */
  readonly public_inputs: readonly string[];
  /** The output of a program, as "0x" and hexadecimal digits. */
  readonly public_values?: string;
  /** What the task keeps, where this is not the proof as it came. */
  readonly proof?: unknown;
}
