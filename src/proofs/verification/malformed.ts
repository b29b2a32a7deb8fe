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

export const NO_PAIRING = "the pairing equation does not hold";

/**
 * Thrown when a wrapped zkVM proof is well formed, but fails the pairing check. It doesn't name its program, so
 * this is the only sign that it comes from another one.
 */
export class PairingFailed extends Malformed {
  constructor() {
    super(NO_PAIRING);
  }
}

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
  /** Set if the cause is a {@link PairingFailed}. */
  readonly pairing_failed?: true;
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
    ...(error instanceof PairingFailed && { pairing_failed: true }),
    ...(error instanceof DamagedFile && { damaged_file: true }),
  };
}

/** Explains why a prover's proof for a task was rejected, and adds the likely cause of a pairing failure. */
export function explainToProver({ reason, pairing_failed }: Rejection): string {
  return pairing_failed
    ? `${reason}, so the prover's program probably differs from the registered one`
    : reason;
}

export function* catchMalformed<Output extends object>(steps: Steps<Output>): Steps<Checked<Output>> {
  try {
    return { valid: true, ...(yield* steps) };
  } catch (error) {
    if (error instanceof Malformed) return rejectionOf(error);
    throw error;
  }
}
