/** Uses the outcome of each attempt to track the health of the program and the GPU that proved it. */
import type { ProofJob } from "../../contract/proof-job.ts";
import type { ProverError } from "../../failures/prover-error.ts";
import { needsRestart } from "../decisions.ts";
import type { Slot } from "../slots.ts";
import type { CommandContext } from "./context.ts";

const MAY_QUOTE_SECRETS = "The reason is withheld, because the same program has proved sealed tasks.";

/** Where a proof ran. The slot may have moved on to another program since. */
export interface ProvedBy {
  readonly slot: Slot;
  readonly longRunning: Slot["longRunning"];
}

/**
 * Records a failed proof, and returns the error to report to the cluster.
 *
 * @param sparesGpu Set if the failure says nothing about the GPU.
 */
export function handleFailure(
  context: CommandContext,
  by: ProvedBy,
  { sealed }: ProofJob,
  error: ProverError,
  sparesGpu = false,
): ProverError {
  // Don't count this error against the program. It is working correctly, and a restart would only reload the
  // same key.
  if (error.code === "other-program") return error;
  const { longRunning } = by;
  // The program reported success before its result was complete, so replace it. It may still send a second
  // response, which we would mistake for the response to the next job.
  if (longRunning && error.code === "no-proof") longRunning.broken = true;
  // A non-retryable error is caused by the input, so it doesn't count against the program or its GPU.
  const inCooldown = error.retryable && countFailure(context, by, error.fault, sparesGpu);
  const message = longRunning?.knows_secrets && sealed === undefined ? MAY_QUOTE_SECRETS : error.message;
  // Blame the machine if the GPU seems broken. Otherwise a task could use up all of its attempts on that GPU
  // while the others are busy.
  return error.withMessage(message, inCooldown ? "machine" : error.fault);
}

/**
 * Counts a failure or a rejected proof against the program and its GPU. Returns whether the GPU is in
 * cooldown.
 */
export function countFailure(
  { slots }: CommandContext,
  { slot, longRunning }: ProvedBy,
  fault: ProverError["fault"],
  sparesGpu = false,
): boolean {
  const inCooldown = fault !== "transient" && !sparesGpu && slots.failed(slot);
  if (longRunning === undefined) return inCooldown;
  longRunning.failed_at = [...longRunning.failed_at, performance.now()];
  if (needsRestart(fault, longRunning.failed_at.length, slot.device !== undefined)) longRunning.broken = true;
  return inCooldown;
}
