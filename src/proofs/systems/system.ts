// The interface that every proof system implements.
//
// To add a system, create its directory, describe its traits in `catalog.ts`, and follow the compiler errors
// to `index.ts` and `DEFINITION_RULES`. For the common cases, `circom/system.ts` builds a system from a
// protocol with verifying keys, and `zkvm/system.ts` builds one from a zkVM.

import type { z } from "zod";
import type { CanonicalInput } from "../inputs/canonical.ts";
import type { Narrowing } from "../verification/narrowing.ts";
import type { Steps } from "../verification/steps.ts";

export interface ProofSystem<Schema extends z.ZodType = z.ZodType, Definition = z.output<Schema>> {
  /** The schema for a circuit definition: a strict object with a literal `system` and the `commonFields`. */
  readonly definition: Schema;
  /** The schema for a task's `input`. */
  readonly input: z.ZodType<CanonicalInput>;
  /** The schema for the output of a prover command. */
  readonly output: z.ZodType<ProverOutput>;
  /** All values that `capability` can return. */
  readonly capabilities: readonly string[];
  /**
   * Set if the system can't accept sealed tasks, because its proofs aren't zero-knowledge and the router
   * reads them.
   */
  readonly reveals_input?: true;
  /**
   * If this build of the router can't verify the system's proofs, returns a message that explains how to fix
   * that.
   */
  unavailable?(): string | undefined;
  /**
   * Checks that a definition is cryptographically sound, and throws `Malformed` if it isn't. This runs once,
   * at registration, before any of the methods below.
   */
  check(definition: Definition): Steps<Findings>;
  /**
   * Returns warnings that depend on this release, and therefore aren't stored. `stored` is the definition as
   * it appears in listings, without its key.
   */
  advisories?(stored: Readonly<Record<string, unknown>>): readonly string[];
  /** Returns a value if earlier releases accepted proofs for this definition that this release rejects. */
  narrowing?(definition: Definition): Narrowing | undefined;
  /**
   * Returns the parts of a definition that can never change after registration. We store hashes of the
   * result, so it must stay the same across releases for any definition that was ever valid.
   */
  identity(definition: Definition): { readonly key: unknown; readonly signals?: unknown };
  /** How many public signals a prover submits with each proof. They count toward size limits. */
  signalCount(definition: Definition): number;
  /**
   * The capability that a worker must advertise to receive these tasks. Undefined for systems that workers
   * supported before capabilities were introduced.
   */
  capability(definition: Definition): string | undefined;
  /** Returns the part of an input that duplicate detection compares. By default, that is the entire input. */
  content?(input: CanonicalInput): CanonicalInput;
  /** Computes a task's statement. Throws `InvalidField` if the task is invalid. */
  statement(definition: Definition, task: TaskRequest): RegisteredStatement;
  /**
   * Creates a verifier, which is cheap to do. Callers cache it for later proofs. The verifier must handle
   * anything that a prover might send, and throws `Malformed` for an invalid proof.
   */
  verifier(
    definition: Definition,
  ): (statement: RegisteredStatement, submission: Submission) => Steps<Accepted>;
}

export interface Findings {
  /**
   * The signals that bind a proof to the task's input. If there are none, a prover could prove a different
   * input.
   */
  readonly binds: readonly string[];
  /** Warnings to show the operator. */
  readonly warnings: readonly string[];
}

export interface TaskRequest {
  /**
   * The input as submitted. For a circuit, we read the fields that match its signals. A zkVM program accepts
   * any object, or a file referenced by URL.
   */
  readonly input: unknown;
  /** The task's `taskContext`. */
  readonly context: string;
  /** The submitted `expect`, which pins values that the prover would otherwise determine. */
  readonly expect?: unknown;
}

/**
 * What a proof must attest to in order to complete a task. It is stored with the task, so it must be
 * JSON-serializable.
 */
export interface RegisteredStatement {
  /**
   * One canonical decimal per public signal, or null if the prover determines that signal. Empty for zkVM
   * programs.
   */
  readonly public_inputs: readonly (string | null)[];
  /** The condition on a zkVM program's output. Only set if the task has an `expect`. */
  readonly public_values?: PublicValuesCondition;
}

/** A task's condition on a zkVM program's output, in its stored form. */
export type PublicValuesCondition = { readonly sha256: string } | { readonly prefix: string };

export interface ProverOutput {
  readonly proof: Record<string, unknown>;
  readonly public_inputs: readonly string[];
}

/** The result that a prover submits. */
export interface Submission {
  /**
   * A circuit's proof as snarkjs writes it, SP1's `{proof, public_values}` or RISC Zero's `{seal, journal}`,
   * or the bytes of a verified file.
   */
  readonly proof: unknown;
  /** All public signals, as decimal strings. Optional if the statement has none. */
  readonly public_inputs?: unknown;
}

/** The values that a successfully verified proof attests to. */
export interface Accepted {
  /** All public signals, including those that the prover determined. */
  readonly public_inputs: readonly string[];
  /** A zkVM program's output, as 0x-prefixed hex. */
  readonly public_values?: string;
  /** The proof to store with the task, if it differs from the one submitted. */
  readonly proof?: unknown;
}
