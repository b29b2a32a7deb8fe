/** Errors of provers, and whose fault each is. Programs use this file without snarkjs. */
import type { FailureCause } from "../../src/state-machine/records.ts";

/**
 * Why there is no proof. `key-mismatch`: the coordinator uses another verifying key. `invalid-input`: no prover can prove this
 * task. `prover-crashed`: the thread ended, and another attempt may succeed. docs/provers.md has the codes of commands.
 */
export type ProverErrorCode =
  | "unknown-circuit"
  | "key-mismatch"
  | "invalid-input"
  | "prover-crashed"
  | "files-missing"
  | "input-gone"
  | "not-started"
  | "timed-out"
  | "disk-limit"
  | "no-proof"
  | "check-failed"
  | "out-of-memory"
  | `exit-${number}`
  | `killed-${string}`;

/** The prover was asked to end, by someone other than the pool. Shells report a signal as 128 plus its number. */
export const INTERRUPTED: readonly ProverErrorCode[] = [
  "killed-SIGTERM",
  "killed-SIGINT",
  "killed-SIGHUP",
  "exit-143",
  "exit-130",
  "exit-129",
];
/** No other attempt can succeed. */
const FINAL: readonly ProverErrorCode[] = ["invalid-input", "input-gone"];
const EX_TEMPFAIL = "exit-75";
const OF_THE_MACHINE: readonly ProverErrorCode[] = [
  "unknown-circuit",
  "key-mismatch",
  "prover-crashed",
  "files-missing",
  "not-started",
  "disk-limit",
  "out-of-memory",
  // The kernel's answer to a lack of memory.
  "killed-SIGKILL",
  "exit-137",
  // Built for another processor.
  "killed-SIGILL",
  "exit-132",
  // EX_OSERR, and a program or library that is missing.
  "exit-71",
  "exit-126",
  "exit-127",
];
/** As C, C++, Rust, Go, Node, Python and CUDA word it. */
const SHORTAGE =
  /out.?of.?memory|cannot allocate memory|bad_alloc|memory allocation of|allocation failed|MemoryError|no space left/i;

function faultOf(code: ProverErrorCode, message: string): FailureCause {
  if (FINAL.includes(code)) return "task";
  if (code === EX_TEMPFAIL || INTERRUPTED.includes(code)) return "transient";
  return OF_THE_MACHINE.includes(code) || SHORTAGE.test(message) ? "machine" : "task";
}

export class ProverError extends Error {
  override readonly name = "ProverError";
  readonly code: ProverErrorCode;
  /** Only a fault of the task is sure to spend one of its attempts. */
  readonly fault: FailureCause;
  /** Whether the task may succeed elsewhere or later. */
  readonly retryable: boolean;

  constructor(
    code: ProverErrorCode,
    message: string,
    options: ErrorOptions & { readonly fault?: FailureCause | undefined } = {},
  ) {
    super(message, options);
    this.code = code;
    this.fault = options.fault ?? faultOf(code, message);
    this.retryable = this.fault !== "task" || !FINAL.includes(code);
  }
}
