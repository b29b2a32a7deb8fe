/** Tests access to the metrics with `TENANTS=separate`. */
import { expect, test } from "vitest";
import { tokenEntry } from "../../cli/tokens/secrets-file.ts";
import { createClient } from "../../src/client/index.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { TestProver } from "../cluster/provers.ts";

const TOKENS = [
  tokenEntry("ops", "operator", "ops"),
  tokenEntry("prometheus", "viewer", "prometheus"),
  tokenEntry("limited", "viewer", "limited", ["merkle"]),
  tokenEntry("tenant-ann", "submitter", "tenant-ann"),
  tokenEntry("tenant-gpu", "prover", "tenant-gpu"),
];

test("an unrestricted viewer can read the metrics of separate tenants, but not their token names", async (context) => {
  const variables = { REPLICAS: "1", TENANTS: "separate", TROIKA_TOKENS: JSON.stringify(TOKENS) };
  const cluster = await startCluster({ variables });
  context.onTestFinished(() => cluster.stop());
  await ready(cluster);
  const clientOf = (token: string) => createClient({ url: cluster.url, token });
  const get = (token: string, path: string) =>
    cluster.fetch(path, { headers: { authorization: `Bearer ${token}` } });
  for (const nth of [1, 2]) {
    await clientOf("tenant-ann").tasks.submit("merkle", {
      input: { leaves: [`${nth}`, "1"], leaf_index: 0 },
    });
    const headers = { authorization: "Bearer tenant-gpu" };
    const prover = new TestProver(
      {
        ...cluster,
        post: (path, body) => cluster.post(path, body, headers),
        json: (path, init) => cluster.json(path, { ...init, headers }),
      },
      `tenant-gpu-${nth}`,
    );
    await prover.register();
    await prover.takeOne();
  }
  expect(await (await get("ops", "/metrics")).text()).toContain('{worker="tenant-gpu-1"} 1');
  for (const path of ["/metrics", "/replicas/coordinator-1/metrics"]) {
    const text = await (await get("prometheus", path)).text();
    expect(text.match(/^coordinator_scheduler_tasks_assigned.*/gm)).toEqual([
      'coordinator_scheduler_tasks_assigned{worker="(all)"} 2',
    ]);
    expect(text).toContain('circuit="merkle"');
    expect(text).not.toContain("tenant-");
    for (const token of ["limited", "tenant-ann", "tenant-gpu"])
      expect((await get(token, path)).status).toBe(403);
  }
  expect((await get("prometheus", "/api/v1/history")).status).toBe(403);
});
