/**
 * Tests erasing the Durable Objects that are left behind when a Worker is redeployed with a new `CLUSTER_ID`,
 * on real workerd.
 */
import { mkdtemp, readdir, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { type Cluster, event, eventually, ready, startCluster } from "./harness.ts";

const SECRET = "a secret of the old cluster";

async function filesWithSecret(directory: string): Promise<number> {
  const files = (await readdir(directory, { recursive: true })).filter((name) => name.includes(".sqlite"));
  const contents = await Promise.all(files.map((name) => readFile(join(directory, name))));
  return contents.filter((bytes) => bytes.includes(SECRET)).length;
}

test("an operator erases all replicas of an earlier cluster, and never those of the current one", async () => {
  const directory = await mkdtemp(join(tmpdir(), "troika-retired-"));
  let cluster: Cluster = await startCluster({ directory, variables: { CLUSTER_ID: "old" } });
  onTestFinished(async () => {
    await cluster.stop();
    await rm(directory, { recursive: true });
  });
  await ready(cluster);
  await cluster.post("/events", event("Noted", { SECRET }));
  await cluster.post("/api/v1/cluster/members", { node_id: "coordinator-7" });
  await eventually(
    "the new member has the log",
    async () => (await cluster.fetch("/replicas/coordinator-7/events")).ok,
  );
  await cluster.stop();
  expect(await filesWithSecret(directory)).toBeGreaterThanOrEqual(4);

  // workerd doesn't support jurisdictions, so JURISDICTION has no effect here.
  cluster = await startCluster({ directory, variables: { CLUSTER_ID: "new", JURISDICTION: "eu" } });
  await ready(cluster);
  await cluster.post("/events", event("Noted", {}));
  const erase = (id: string) =>
    cluster.json<{ erased: { node_id: string }[] }>(`/api/v1/cluster/retired/${id}`, { method: "DELETE" });
  expect([(await erase("new")).status, (await erase("new%2Fx")).status]).toEqual([400, 400]);
  expect((await erase("old")).body.erased.map(({ node_id }) => node_id)).toEqual([
    ...cluster.names,
    "coordinator-7",
  ]);
  expect((await erase("old")).body.erased).toEqual([]);
  expect((await cluster.json("/events")).body).toMatchObject({ count: 1 });
  await cluster.restart(async () => expect(await filesWithSecret(directory)).toBe(0));
});
