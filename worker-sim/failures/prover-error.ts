/** Errors of provers, and whose fault each is. Programs use this file without snarkjs. */
import type { FailureCause } from "../../src/state-machine/records.ts";
import { blame } from "../failures/blame.ts";

/**
 * Why there is no proof. `key-mismatch`: the coordinator uses another verifying key. `invalid-input`: no prover can prove this
 * task. `prover-crashed`: the thread ended, and another attempt may succeed. docs/reference/pool.md has the codes of commands.
 */
export type ProverErrorCode =
  | "unknown-circuit"
  | "key-mismatch"
  | "other-program"
  | "invalid-input"
  | "input-unconfirmed"
  | "wrong-registration"
  | "wasm-mismatch"
  | "prover-crashed"
  | "files-missing"
  | "input-gone"
  | "not-started"
  | "timed-out"
  | "disk-limit"
  | "no-proof"
  | "check-failed"
  | "out-of-memory"
  | "identity-missing"
  | "envelope-unreadable"
  | "envelope-invalid"
  | "envelope-mismatch"
  | "result-to-missing"
  | `exit-${number}`
  | `killed-${string}`;

/** What the pool has seen of a command's attempt. */
export interface Measured {
  readonly peak_memory_bytes?: number | undefined;
  /** The private file with the output of a command that has failed. */
  readonly output_file?: string | undefined;
}

interface ProverErrorOptions extends ErrorOptions {
  readonly fault?: FailureCause | undefined;
  /**
   * What the prover printed, which is searched for signs of a machine fault. Defaults to the message of
   * `cause`. The error's own message is never searched, so its wording can't change who is blamed.
   */
  readonly output?: string;
  readonly unsatisfiedKey?: boolean | undefined;
}

export class ProverError extends Error {
  override readonly name = "ProverError";
  readonly code: ProverErrorCode;
  /** Only a fault of the task is sure to spend one of its attempts. */
  readonly fault: FailureCause;
  readonly lacks: "memory" | undefined;
  /** Whether the task may succeed elsewhere or later. */
  readonly retryable: boolean;
  /** Whether there is no proof because the witness doesn't satisfy the proving key. */
  readonly unsatisfiedKey: boolean;
  measured: Measured = {};

  constructor(code: ProverErrorCode, message: string, options: ProverErrorOptions = {}) {
    super(message, options);
    this.code = code;
    const { output = String(Object(options.cause).message ?? options.cause ?? "") } = options;
    const { cause, lacks, retryable } = blame(code, output, options.fault);
    this.fault = cause;
    this.lacks = lacks;
    this.retryable = retryable;
    this.unsatisfiedKey = options.unsatisfiedKey ?? false;
  }

  /** Returns the same failure with a different message. */
  withMessage(message: string, fault = this.fault): ProverError {
    const { code, lacks, unsatisfiedKey } = this;
    return Object.assign(new ProverError(code, message, { fault, unsatisfiedKey }), { lacks });
  }
}

export function unsatisfiedKeyError(circuit: string): ProverError {
  return new ProverError(
    "no-proof",
    `the witness does not satisfy the proving key of ${circuit}. Either the witness is wrong, or the circuit's files are damaged or come from different builds`,
    { unsatisfiedKey: true },
  );
}

export function isUnsatisfiedKey(error: unknown): boolean {
  return error instanceof ProverError && error.unsatisfiedKey;
}

/** @param reason must not quote a value of the input */
export function invalidInput(reason: string): ProverError {
  return new ProverError("invalid-input", reason);
}
