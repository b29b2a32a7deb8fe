/** A router verifies the proofs that it receives. If all pools began with the first address, one host would verify them all. */
import { createHash } from "node:crypto";

/** The same addresses in the same cycle, beginning with one that the pool's id chooses. */
export function spread(urls: readonly string[], worker_id: string): readonly string[] {
  const first = createHash("sha256").update(worker_id).digest().readUInt32BE() % urls.length;
  return [...urls.slice(first), ...urls.slice(0, first)];
}
