/** Counts zkVM proofs that fail the pairing check toward the alert for wrong provers. */

import { grantNumber } from "../../state-machine/state/task-lifecycle.ts";
import type { Cluster } from "../cluster-client/cluster-client.ts";
import type { KnownLease } from "../cluster-client/known-leases.ts";
import { countWrongProver } from "../http-metrics.ts";

/**
 * Counts a rejected proof, but only if it is its task's first. The task's input could be the cause, so its
 * retries must not add up to an alert. Call this after the cluster has recorded the rejection.
 */
export async function countPairingFailure(
  cluster: Cluster,
  { task_id, circuit }: KnownLease,
  leaseId: string,
): Promise<void> {
  const read = await cluster.read({ type: "task", task_id }, "leader");
  const history = read.ok ? read.value.result?.history : undefined;
  // Without the history, only the first attempt is certain to have no rejected proof before it.
  const first = history?.find(({ outcome }) => outcome === "proof-invalid")?.attempt ?? 1;
  if (grantNumber(leaseId) === first) countWrongProver(circuit);
}
