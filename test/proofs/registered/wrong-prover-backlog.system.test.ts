/** Measures what a pool with the wrong version of SP1, or with a rebuilt guest, wastes on a backlog. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { createClient } from "../../../src/client/index.ts";
import { ready, startCluster } from "../../cluster/harness.ts";
import { ZKVM_WORKER } from "./fixtures.ts";
import { accepting, printing, printingUnpaired, startStandIn } from "./wrong-prover.ts";

test("100 tasks cost a wrong prover at most ten proofs in 45 seconds, and a correct pool completes them", {
  timeout: 240_000,
}, async ({ onTestFinished }) => {
  const cluster = await startCluster({ variables: { REPLICAS: "1" } }, ZKVM_WORKER);
  onTestFinished(() => cluster.stop());
  await ready(cluster);
  const client = createClient({ url: cluster.url });
  await client.circuits.put("newer", accepting("6.1"));
  await client.circuits.put("rebuilt", accepting("6.1"));
  await client.circuits.put("healthy", accepting("5.0"));
  for (let n = 0; n < 100; n++) await client.tasks.submit("newer", { input: { n }, max_attempts: 1 });
  // A pairing failure spends an attempt until three tasks have failed, so these tasks need more than one.
  for (let n = 0; n < 100; n++) await client.tasks.submit("rebuilt", { input: { n } });

  const wrong = await startStandIn(client, cluster.url, {
    newer: printing("5.0"),
    rebuilt: printingUnpaired(),
    healthy: printing("5.0"),
  });
  for (let n = 0; n < 3; n++) {
    const { task_id } = await client.tasks.submit("healthy", { input: { n } });
    await sleep(15_000);
    expect.soft(await client.tasks.get(task_id)).toMatchObject({ status: "completed" });
  }
  for (const circuit of ["newer", "rebuilt"]) {
    expect(wrong.proofs(circuit), circuit).toBeGreaterThan(0);
    expect(wrong.proofs(circuit), circuit).toBeLessThanOrEqual(10);
  }

  await startStandIn(client, cluster.url, { newer: printing("6.1"), rebuilt: printing("6.1") });
  for (const circuit of ["newer", "rebuilt"])
    await expect
      .poll(async () => (await client.tasks.list({ circuit, limit: 100 })).items, {
        timeout: 150_000,
        interval: 1_000,
      })
      .toMatchObject(Array(100).fill({ status: "completed" }));
});
