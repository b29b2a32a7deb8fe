/** A few rows of the table in test/hosts/verdicts.test.ts. */
import { afterAll, beforeAll, test } from "vitest";
import { checkVerdict, injected, type Row, VERDICT_VARIABLES } from "../support/verdicts.ts";
import { type Cluster, startCluster } from "./harness.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ variables: VERDICT_VARIABLES });
});
afterAll(() => cluster.stop());

test.each<Row>([
  { conditions: ["stopped", "up", "stopped"], idle: true },
  { conditions: ["isolated", "up", "up"], idle: true },
  { conditions: ["stopped", "up", "up"], idle: false },
])("the verdicts agree with a write if the leader and its followers are $conditions, idle: $idle", (row) =>
  checkVerdict(
    { urlOf: () => cluster.url, impose: (...fault) => injected(cluster.url, ...fault), isOnHosts: false },
    row,
  ),
);
