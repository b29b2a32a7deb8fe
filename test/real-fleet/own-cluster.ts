import type { TestContext } from "vitest";
import { type Cluster, startClusterForTest } from "../cluster/harness.ts";

/**
 * Starts a cluster for one test, so that it never sees another test's workers, circuits or backlog. A single
 * replica is enough for tests of pools, and has no elections.
 */
export function ownCluster(
  context: TestContext,
  variables: Readonly<Record<string, string>> = {},
  entry?: URL,
): Promise<Cluster> {
  return startClusterForTest(context, { variables: { REPLICAS: "1", ...variables } }, entry);
}
