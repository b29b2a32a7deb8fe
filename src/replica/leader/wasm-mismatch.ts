/**
 * Keeps a `wasm-mismatch` from failing a task that another worker might prove. The leader decides this,
 * because tenant isolation can hide other workers and their attempts from the pool that reports it.
 */
import type { FailLease } from "../../state-machine/commands.ts";
import type { StateMachine } from "../../state-machine/index.ts";
import { MISMATCH_DEFERRED } from "../../state-machine/rejections.ts";

type Failure = Pick<FailLease, "lease_id" | "error_code" | "message" | "retryable" | "cause">;

const WAITING =
  "the circuit's wasm and zkey don't match, but another worker may have its own witness calculator";

export function withMismatchDeferred<Report extends Failure>(failure: Report, state: StateMachine): Report {
  const lease = failure.error_code === "wasm-mismatch" ? state.lease(failure.lease_id) : undefined;
  if (lease === undefined || !state.leases.hasWasmAlternative(lease)) return failure;
  // A machine fault doesn't count toward `max_attempts`.
  return { ...failure, error_code: MISMATCH_DEFERRED, message: WAITING, retryable: true, cause: "machine" };
}
