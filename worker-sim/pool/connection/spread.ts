/**
 * Spreads pools over the cluster's addresses. A router verifies the proofs that it receives, so if all pools
 * used the first address, one host would verify every proof.
 */
import { createHash } from "node:crypto";

/** Rotates the list of addresses by a hash of the pool's id. */
export function spread(urls: readonly string[], workerId: string): readonly string[] {
  const first = createHash("sha256").update(workerId).digest().readUInt32BE() % urls.length;
  return [...urls.slice(first), ...urls.slice(0, first)];
}
