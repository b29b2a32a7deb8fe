// Verification errors. Code in this directory throws `Malformed` internally, and its entry points convert the
// error to a return value.

import type { Steps } from "./steps.ts";

/** Thrown when a key, point or proof is invalid. */
export class Malformed extends Error {
  override readonly name = "Malformed";
}

/**
 * Thrown when a proof's public values don't match what its task requires. This isn't a machine fault, so
 * repairing the prover's machine wouldn't help.
 */
export class StatementMismatch extends Malformed {}

/**
 * Thrown when a zkVM proof comes from a program, version or proving mode that its circuit doesn't accept.
 * That is a machine fault, because another prover could still complete the task.
 */
export class WrongProver extends Malformed {}

/**
 * Thrown when a proof's file is truncated, corrupt or too large. That is a machine fault too, but the
 * prover's next proof may be fine.
 */
export class DamagedFile extends Malformed {}

export interface Rejection {
  readonly valid: false;
  readonly reason: string;
  /** Set if the cause is a {@link StatementMismatch}. */
  readonly mismatch?: true;
  /** Set if the cause is a {@link WrongProver}. */
  readonly wrong_prover?: true;
  /** Set if the cause is a {@link DamagedFile}. */
  readonly damaged_file?: true;
}

export type Verdict = { readonly valid: true } | Rejection;

export type Checked<Output> = ({ readonly valid: true } & Output) | Rejection;

export function rejectionOf(error: Malformed): Rejection {
  return {
    valid: false,
    reason: error.message,
    ...(error instanceof StatementMismatch && { mismatch: true }),
    ...(error instanceof WrongProver && { wrong_prover: true }),
    ...(error instanceof DamagedFile && { damaged_file: true }),
  };
}

export function* catchMalformed<Output extends object>(steps: Steps<Output>): Steps<Checked<Output>> {
  try {
    return { valid: true, ...(yield* steps) };
  } catch (error) {
    if (error instanceof Malformed) return rejectionOf(error);
    throw error;
  }
}
