/** Classifies a failure: whether the task or the machine caused it, and whether a retry can succeed. */
import type { FailureCause } from "../../src/state-machine/records.ts";
import { blamingText } from "./failure-reason.ts";
import { UNUSABLE_GPU } from "./gpu-errors.ts";

/**
 * The error codes of a prover that was terminated by SIGTERM, SIGINT or SIGHUP. Shells report a signal as 128
 * plus its number.
 */
export const INTERRUPTED: readonly string[] = [
  "killed-SIGTERM",
  "killed-SIGINT",
  "killed-SIGHUP",
  "exit-143",
  "exit-130",
  "exit-129",
];
/** The error codes of failures that no retry can fix. */
const NON_RETRYABLE_CODES: readonly string[] = [
  "invalid-input",
  "wrong-registration",
  "wasm-mismatch",
  "input-gone",
  "envelope-unreadable",
  "envelope-invalid",
  "envelope-mismatch",
  "result-to-missing",
];
const EX_TEMPFAIL = "exit-75";
/**
 * The error codes of a prover that ran out of memory. SIGKILL (exit code 137) is included, because the
 * kernel's OOM killer sends it.
 */
const MEMORY_CODES: readonly string[] = ["out-of-memory", "killed-SIGKILL", "exit-137"];
const MACHINE_CODES: readonly string[] = [
  "unknown-circuit",
  "key-mismatch",
  "other-program",
  "identity-missing",
  "prover-crashed",
  "files-missing",
  "not-started",
  "disk-limit",
  // An illegal instruction means that the program was built for a different CPU.
  "killed-SIGILL",
  "exit-132",
  // 71 is EX_OSERR, 126 means that the program cannot be executed, and 127 that the program or a library is
  // missing.
  "exit-71",
  "exit-126",
  "exit-127",
];
/**
 * Matches the out-of-memory messages of C, C++, Rust, Go, Node, Python, CUDA, ICICLE and SP1. It doesn't
 * match a failed assertion inside `malloc`, which indicates heap corruption instead.
 */
const NO_MEMORY =
  /out.?of.?memory|(?:cannot|can't|could not|unable to|failed to) (?:alloc|malloc)|failed calling malloc|bad_alloc|AllocError|memory allocation of|allocation failed|\bAllocationFailed|executor process was killed externally|Memory(?:Error|Allocation)|[mc]alloc\b(?!\.c|.*assert).{0,40}\bfail/i;
const NO_DISK = /no space left|disk quota exceeded/i;

export interface Blame {
  /** What caused the failure. Only failures caused by the task count toward its `max_attempts`. */
  readonly cause: FailureCause;
  readonly lacks?: "memory";
  /** Whether a retry may succeed, either later or on another worker. */
  readonly retryable: boolean;
}

/**
 * Determines what caused a failure, and whether the task can be retried.
 *
 * @param output The prover's output. We look for signs of a machine fault only in its fatal error or, if
 *   there is none, in its last lines.
 * @param stated The cause, if the prover already knows it.
 */
export function blame(code: string, output: string, stated?: FailureCause): Blame {
  const text = blamingText(output);
  const memory = MEMORY_CODES.includes(code) || NO_MEMORY.test(text);
  const cause = stated ?? causeOf(code, memory || NO_DISK.test(text) || UNUSABLE_GPU.test(text));
  const retryable = cause !== "task" || !NON_RETRYABLE_CODES.includes(code);
  return { cause, retryable, ...(cause === "machine" && memory && { lacks: "memory" }) };
}

function causeOf(code: string, shortage: boolean): FailureCause {
  if (NON_RETRYABLE_CODES.includes(code)) return "task";
  // A timeout counts against the task even if the command printed something like "out of memory", because the
  // command kept running afterward.
  if (code === "timed-out") return "task";
  if (code === EX_TEMPFAIL || INTERRUPTED.includes(code)) return "transient";
  return shortage || MACHINE_CODES.includes(code) ? "machine" : "task";
}
