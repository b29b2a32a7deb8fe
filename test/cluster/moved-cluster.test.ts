/** Tests a cluster whose original replicas have all been replaced by replicas with other names. */
import { expect, onTestFinished, test } from "vitest";
import { event, eventually, postUntilAcknowledged, ready, startCluster } from "./harness.ts";

const MEMBERS = "/api/v1/cluster/members";

test("a new router finds the cluster through the replicas that have left it", async () => {
  const cluster = await startCluster({ variables: { REPLICAS: "1" } });
  onTestFinished(() => cluster.stop());
  await ready(cluster);
  await postUntilAcknowledged(cluster, "/events", event("Written", {}), "before");
  for (const [from, to] of [
    ["coordinator-1", "coordinator-2"],
    ["coordinator-2", "coordinator-3"],
  ]) {
    expect((await cluster.post(MEMBERS, { node_id: to })).status).toBe(201);
    await eventually(`${to} is promoted`, async () => {
      return (await cluster.post(`${MEMBERS}/${to}/promote`, {})).status === 200;
    });
    await eventually(`${from} is removed`, async () => {
      return (await cluster.json(`${MEMBERS}/${from}`, { method: "DELETE" })).status === 200;
    });
  }

  await cluster.restart();
  const { status, body, text } = await cluster.post("/events", event("Written", {}));
  expect([status, body.seq], text).toEqual([200, 2]);
  expect((await cluster.json("/api/v1/cluster")).body).toMatchObject({ leader: "coordinator-3" });

  await cluster.restart();
  expect((await cluster.json("/api/v1/overview")).body).toMatchObject({
    replicas: [{ node_id: "coordinator-3" }],
  });
});
