/** Measures what a pool with the wrong version of SP1 wastes on a backlog. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { createClient } from "../../../src/client/index.ts";
import { ready, startCluster } from "../../cluster/harness.ts";
import { ZKVM_WORKER } from "./fixtures.ts";
import { accepting, printing, startStandIn } from "./wrong-prover.ts";

test("100 tasks cost a wrong prover at most ten proofs in 45 seconds, and a correct pool completes them", {
  timeout: 240_000,
}, async ({ onTestFinished }) => {
  const cluster = await startCluster({ variables: { REPLICAS: "1" } }, ZKVM_WORKER);
  onTestFinished(() => cluster.stop());
  await ready(cluster);
  const client = createClient({ url: cluster.url });
  await client.circuits.put("newer", accepting("6.1"));
  await client.circuits.put("healthy", accepting("5.0"));
  for (let n = 0; n < 100; n++) await client.tasks.submit("newer", { input: { n }, max_attempts: 1 });

  const wrong = await startStandIn(client, cluster.url, { newer: printing("5.0"), healthy: printing("5.0") });
  for (let n = 0; n < 3; n++) {
    const { task_id } = await client.tasks.submit("healthy", { input: { n } });
    await sleep(15_000);
    expect.soft(await client.tasks.get(task_id)).toMatchObject({ status: "completed" });
  }
  expect(wrong.proofs("newer")).toBeGreaterThan(0);
  expect(wrong.proofs("newer")).toBeLessThanOrEqual(10);

  await startStandIn(client, cluster.url, { newer: printing("6.1") });
  await expect
    .poll(async () => (await client.tasks.list({ circuit: "newer", limit: 100 })).items, {
      timeout: 150_000,
      interval: 1_000,
    })
    .toMatchObject(Array(100).fill({ status: "completed" }));
});
