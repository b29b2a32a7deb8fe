import { ProverError } from "./prover-error.ts";

/**
 * Tells the pool to release the lease instead of reporting a failure. The task then starts over with its full
 * time limit, and the attempt doesn't count.
 */
export class RestartRequest extends ProverError {
  constructor(reason = "the task may need its full time limit") {
    super("timed-out", reason, { fault: "transient" });
  }
}
