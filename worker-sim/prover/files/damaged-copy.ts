import { utimes } from "node:fs/promises";
import { ProverError } from "../../failures/prover-error.ts";

/**
 * Makes the cache replace a circuit file that no longer matches its hash, and returns the error to fail the
 * attempt with.
 */
export async function invalidateDamagedCopy(path: string, description: string): Promise<ProverError> {
  // Touch the file, so that the cache rechecks its hash and downloads it again.
  await utimes(path, new Date(), new Date());
  return new ProverError(
    "key-mismatch",
    `this machine's copy of ${description} is damaged. The pool will download it again.`,
  );
}
