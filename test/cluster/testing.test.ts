/** `troika/testing` from the sources. test/package runs it from the installed package, with a pool. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../testing/index.ts";

test("a task outlives the leader, and a later cluster finds it in the same directory", async () => {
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

test("a wrong variable of the Worker or of the pool is named", async () => {
  await expect(startCluster({ variables: { REPLICAS: "many" } })).rejects.toThrow("REPLICAS");
  await expect(startCluster({ pool: { CONCURRENCY: "many" } })).rejects.toThrow('CONCURRENCY is "many"');
});
