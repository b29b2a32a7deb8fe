/** Tests `troika/testing` from source. test/package tests the installed package, including a pool. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../testing/index.ts";

test("a task survives a leader failure, and is still there when a new cluster uses the same directory", async () => {
  const directory = await mkdtemp(join(tmpdir(), "troika state "));
  onTestFinished(() => rm(directory, { recursive: true }));
  const cluster = await startCluster({ directory });
  onTestFinished(cluster.close);
  const { task_id } = await cluster.client.tasks.submit("preimage", { preimage: ["1", "2"] });
  const first = await cluster.leader();
  await cluster.stop(first);
  expect(cluster.replicas.filter((name) => name !== first)).toContain(await cluster.leader());
  await cluster.start(first);
  await expect.poll(async () => (await cluster.client.health(first)).status).toBe("healthy");
  await expect(cluster.stop("coordinator-9")).rejects.toThrow("coordinator-9");
  await cluster.close();
  await expect(fetch(cluster.url)).rejects.toThrow();

  const later = await startCluster({ directory });
  onTestFinished(later.close);
  expect(await later.client.tasks.get(task_id)).toMatchObject({ status: "pending" });
});

test("the error identifies an invalid Worker or pool setting", async () => {
  await expect(startCluster({ variables: { REPLICAS: "many" } })).rejects.toThrow("REPLICAS");
  await expect(startCluster({ pool: { CONCURRENCY: "many" } })).rejects.toThrow('CONCURRENCY is "many"');
});
