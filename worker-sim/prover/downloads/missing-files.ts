import { ArtifactProblem } from "../../artifacts/problem.ts";
import { ProverError } from "../../failures/prover-error.ts";

/** Rethrows a problem with the cache as a prover error that doesn't count against the task. */
export function asMissingFiles(cause: unknown): never {
  if (!(cause instanceof ArtifactProblem)) throw cause;
  const fault = cause.fault === "transient" ? "transient" : "machine";
  throw new ProverError("files-missing", cause.message, { cause, fault });
}
