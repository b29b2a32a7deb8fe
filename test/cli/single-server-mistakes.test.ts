/** Tests the errors for operator mistakes that can only be diagnosed by a running cluster. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { type Cluster, ready, startCluster } from "../cluster/harness.ts";
import { troika } from "./in-process.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ variables: { REPLICAS: "1" } });
  await ready(cluster);
});
afterAll(() => cluster.stop());

test("removing the only voter or transferring its leadership isn't retryable", async () => {
  const client = createClient({ url: cluster.url, retry_for_ms: 0 });
  const final = { retryable: false, retry_after_ms: undefined };
  await expect(client.cluster.remove("coordinator-1")).rejects.toMatchObject({
    ...final,
    status: 409,
    code: "removal-unsafe",
  });
  await expect(client.cluster.transferLeadership()).rejects.toMatchObject({
    ...final,
    status: 503,
    code: "transfer-failed",
  });
  for (const words of [["transfer"], ["remove", "coordinator-1"]])
    await expect(troika("cluster", ...words, "--url", cluster.url)).rejects.toThrow(/only voter.*promote/);
});

test.each([
  ["cluster", "/dashboard", "remove /dashboard from"],
  ["status", "/dashboard", "remove /dashboard from"],
  ["cluster", "/docs", "remove /docs from"],
  ["export", "/coordinator-1", "/replicas/coordinator-1"],
])("%s gives a helpful error for a cluster URL that ends in %s", async (command, path, advice) => {
  await expect(troika(command, "--url", cluster.url + path)).rejects.toThrow(advice);
});

test.each(["health", "status", "readyz"])(
  "a request for /dashboard/%s advises removing /dashboard from the URL",
  async (route) => {
    expect(await (await cluster.fetch(`/dashboard/${route}`)).text()).toContain("remove /dashboard from");
  },
);
