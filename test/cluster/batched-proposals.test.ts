/**
 * The router batches concurrent writes into one call to the leader. These tests check that a problem with one
 * write doesn't affect the rest of its batch.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, leaderOf, ready, startCluster } from "./harness.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ variables: { REQUEST_LOG: "failed" } });
  await ready(cluster);
});
afterAll(() => cluster.stop());

const leaves = (nth: number) => ({ leaves: [`0x${nth.toString(16)}`, "0x2"], leaf_index: 0 });

test("clients that disconnect don't cause other clients' writes to fail", async () => {
  // Each write now takes 0.1 s, so most of the disconnects happen while a call is in flight.
  for (const replica of cluster.names) {
    const { status } = await cluster.post(`/api/v1/faults/${replica}`, { action: "degrade", delay_ms: 50 });
    expect(status).toBe(200);
  }
  const sent = Array.from({ length: 200 }, async (_, nth) => {
    const leaving = nth % 2 === 0;
    const signal = leaving ? { signal: AbortSignal.timeout(20 + (nth % 80)) } : {};
    const body = JSON.stringify(leaves(1_000 + nth));
    const response = await cluster.fetch("/api/v1/tasks/merkle", { method: "POST", body, ...signal });
    return response.ok ? "accepted" : response.text();
  });
  const results = await Promise.allSettled(sent);
  const staying = results.filter((_, nth) => nth % 2 === 1);
  expect(results.some(({ status }) => status === "rejected")).toBe(true);
  expect(staying).toEqual(staying.map(() => ({ status: "fulfilled", value: "accepted" })));
  for (const replica of cluster.names) await cluster.fault(replica, "heal");
});

test("a rejected proposal doesn't fail the other proposals in its batch", async () => {
  const command = (id: string, v = 1) => ({ v, id, type: "append-event", kind: "K", body: '{"K":{}}' });
  const proposals = [command("first"), command("from-the-future", 1_000), command("last")];
  const response = await cluster.call(await leaderOf(cluster), "/proposals", {
    proposals: proposals.map((one) => ({ command: one })),
  });
  expect(response).toMatchObject({
    type: "answers",
    answers: [{ type: "applied" }, { type: "unavailable", code: "version-unknown" }, { type: "applied" }],
  });
});
