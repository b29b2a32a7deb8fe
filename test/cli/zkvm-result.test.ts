import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { ZKVM_WORKER } from "../proofs/registered/fixtures.ts";
import { accepting, printing, startStandIn } from "../proofs/registered/wrong-prover.ts";
import { troika } from "./in-process.ts";

test("saving a zkVM proof doesn't cause a server error", async ({ onTestFinished }) => {
  const cluster = await startCluster({ variables: { REPLICAS: "1" } }, ZKVM_WORKER);
  onTestFinished(() => cluster.stop());
  await ready(cluster);
  const client = createClient({ url: cluster.url });
  await client.circuits.put("blocks", accepting("6.1"));
  await startStandIn(client, cluster.url, { blocks: printing("6.1") });
  const out = mkdtempSync(join(tmpdir(), "troika-result-"));
  onTestFinished(() => rmSync(out, { recursive: true }));

  await troika("submit", "blocks", '{"block":1}', "--out", out, "--url", cluster.url);
  expect(readdirSync(out).sort()).toEqual(["proof.json", "public.json", "public_values.bin"]);
  const metrics = await (await cluster.fetch("/metrics")).text();
  expect(metrics).toContain('route="/api/v1/tasks/:task_id"');
  expect(metrics).not.toMatch(/route="\/api[^"]*",status="5/);
});
