/** Counts zkVM proofs that fail the pairing check toward the alert for wrong provers. */

import { grantNumber } from "../../state-machine/state/task-lifecycle.ts";
import type { Cluster } from "../cluster-client/cluster-client.ts";
import { countWrongProver } from "../http-metrics.ts";

/**
 * Counts a rejected proof, but only if it is its task's first. The task's input could be the cause, so its
 * retries must not add up to an alert. Call this after the cluster has recorded the rejection.
 */
export async function countPairingFailure(cluster: Cluster, circuit: string, leaseId: string): Promise<void> {
  // Read the lease, because a prover's token may not be allowed to read the task.
  const read = await cluster.read({ type: "lease", lease_id: leaseId }, "leader");
  // A first attempt counts even if the read fails.
  const isFirst = grantNumber(leaseId) === 1 || (read.ok && read.value.result?.is_first_rejection === true);
  if (isFirst) countWrongProver(circuit);
}
