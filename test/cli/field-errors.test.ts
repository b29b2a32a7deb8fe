/**
 * Checks that the CLI rewrites the cluster's validation errors to use the flag or field name that the user
 * typed.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, ready, startCluster } from "../cluster/harness.ts";
import { troika } from "./in-process.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ variables: { REPLICAS: "1" } });
  await ready(cluster);
});
afterAll(() => cluster.stop());

test.each([
  ["delete --created-before yesterday", /^--created-before must .*\(invalid-request\)$/],
  ["retry --worker a/b", /^--worker must /],
  ["tasks --worker a/b", /^--worker must /],
  ["cluster add coordinator-2 --address a/b", /^--address must /],
  ['submit merkle {"leaves":["1"]} --deadline 2020-01-01T00:00:00Z', /^--deadline must /],
  ['submit merkle {"input":{"leaves":["1"]},"priority":101}', /^priority must /],
  ['submit merkle {"leafs":["1"]}', /^leaves is missing.*"leafs"/],
  ['submit merkle {"input":{"Leaves":["1"]}}', /^leaves is missing.*"Leaves"/],
  ['submit merkle {"leaf_index":0,"color":1}', /^leaves is missing[^"]*$/],
])("the error for `troika %s` identifies the flag or field at fault", async (line, message) => {
  await expect(troika(...line.split(" "), "--url", cluster.url)).rejects.toThrow(message);
});
