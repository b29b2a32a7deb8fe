/** Tests the `troika cluster` subcommands that change membership and leadership, against a real cluster. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { type Cluster, ready, startCluster } from "../cluster/harness.ts";
import { troika } from "./in-process.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster();
  await ready(cluster);
});
afterAll(() => cluster.stop());

const output = async (...args: readonly string[]) =>
  (await troika("cluster", "--url", cluster.url, ...args)).output;
const fourth = async () =>
  (await createClient({ url: cluster.url }).cluster.get()).members.find(({ node_id }) =>
    node_id.endsWith("4"),
  );

test("a replica is added, promoted, made the leader and removed", async () => {
  expect(await output("add", "coordinator-4", "--location-hint", "apac")).toContain("promote coordinator-4");
  expect(await fourth()).toMatchObject({ role: "learner", region: "apac" });
  expect(await output("promote", "coordinator-4")).toBe("coordinator-4 is a voter.\n");
  expect(JSON.parse(await output("transfer", "coordinator-4", "--json"))).toMatchObject({
    leader: "coordinator-4",
  });
  expect(await output("remove", "coordinator-4")).toBe("coordinator-4 was removed.\n");
  await expect.poll(fourth).toBeUndefined();
});

test.each([
  [["add", "host-4"], /coordinator-4.*host-4 was not added/s],
  [["add", "coordinator-5", "--address", "10.0.0.9"], /must be the https URL of a host/],
  [["add", "coordinator-1"], /coordinator-1 is already a voter/],
  [["promote", "coordinator-7"], /not a member.*coordinator-7 was not promoted/s],
  [["promot", "coordinator-1"], /Did you mean promote\?/],
])("cluster %j fails with a helpful error", async (args, message) => {
  await expect(output(...args)).rejects.toThrow(message);
});

test("cluster doesn't claim fault tolerance after quorum is lost", async () => {
  const client = createClient({ url: cluster.url });
  const { current_leader } = await client.status();
  const stopped = [String(current_leader), cluster.names.find((name) => name !== current_leader) ?? ""];
  for (const name of stopped) await client.fault(name, "stop");
  onTestFinished(async () => {
    for (const name of stopped) await client.fault(name, "start");
  });
  await expect.poll(() => output(), { timeout: 30_000 }).toMatch(/^unhealthy/);
  expect(await output()).not.toContain("tolerates 1");
});
