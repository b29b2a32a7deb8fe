/** Tests single-replica and five-replica clusters. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import {
  allHealthy,
  type Cluster,
  event,
  healthyResponse,
  leaderOf,
  postUntilAcknowledged,
  ready,
  startCluster,
  waitUntilApplied,
} from "./harness.ts";
import { LONG_LEASES, prove, submitTask, TestProver, taskOf } from "./provers.ts";
import { prover } from "./shared-prover.ts";

async function eventsAt(cluster: Cluster, prefix = ""): Promise<unknown> {
  return (await cluster.json(`${prefix}/events`)).body;
}

function write20(kind: string, cluster: Cluster): Promise<unknown> {
  return Promise.all(
    Array.from({ length: 20 }, (_, n) =>
      postUntilAcknowledged(cluster, "/events", event(kind, { n }), `${kind}-${n}`),
    ),
  );
}

describe("a single replica", () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ variables: { ...LONG_LEASES, REPLICAS: "1" } });
    await ready(cluster);
  });
  afterAll(() => cluster.stop());

  test("becomes the leader immediately", async () => {
    const { body } = await healthyResponse(cluster, "/replicas/coordinator-1/health");
    expect(body).toMatchObject({ raft: { state: "Leader", is_leader: true } });
    expect((await cluster.json("/replicas/coordinator-2/health")).status).toBe(404);
  });

  test("completes a task", async () => {
    const taskId = await submitTask(cluster);
    const worker = new TestProver(cluster, "w");
    expect((await worker.register()).status).toBe(201);
    const lease = await worker.takeOne();
    const { status } = await worker.complete(lease.lease_id, await prove(prover, lease));
    expect(status).toBe(200);
    expect(await taskOf(cluster, taskId)).toMatchObject({ status: "completed", attempt: 1 });
  });

  test("retains all acknowledged writes across a restart", async () => {
    await write20("Kept", cluster);
    const before = await eventsAt(cluster);
    await cluster.restart();
    await ready(cluster);
    expect(await eventsAt(cluster)).toEqual(before);
    await cluster.fault("coordinator-1", "stop");
    expect((await cluster.fetch("/readyz")).status).toBe(503);
    await cluster.fault("coordinator-1", "start");
    await ready(cluster);
    expect(await eventsAt(cluster)).toEqual(before);
    expect((await cluster.post("/events", event("More", {}))).body.seq).toBe(21);
  });

  test("serves up-to-date metrics on the first scrape after each eviction", async () => {
    await submitTask(cluster);
    for (const eviction of [1, 2]) {
      await cluster.evict();
      const metrics = await (await cluster.fetch("/replicas/coordinator-1/metrics")).text();
      const wanted = /^troika_circuit_wanted_slots\{circuit="merkle"\} (.*)/m.exec(metrics)?.[1];
      expect([eviction, wanted]).toEqual([eviction, "1"]);
    }
  });
});

describe("five replicas", () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ variables: { REPLICAS: "5" } });
    await ready(cluster);
    await allHealthy(cluster);
  });
  afterAll(() => cluster.stop());

  test("the cluster elects one leader and applies writes on every replica", async () => {
    await write20("Five", cluster);
    const leader = await leaderOf(cluster);
    const events = await eventsAt(cluster);
    expect(events).toMatchObject({ count: 20 });
    for (const name of cluster.names) {
      expect(await eventsAt(cluster, `/replicas/${name}`)).toEqual(events);
      const { body } = await healthyResponse(cluster, `/replicas/${name}/health`);
      expect(body).toMatchObject({ raft: { leader_id: leader } });
    }
  });

  test("the cluster survives losing its leader and a follower, and both catch up afterward", async () => {
    const leader = await leaderOf(cluster);
    const gone = [leader, ...cluster.names.filter((name) => name !== leader).slice(0, 1)];
    await Promise.all(gone.map((name) => cluster.fault(name, "stop")));
    await postUntilAcknowledged(cluster, "/events", event("OfThree", {}), "of-three");
    for (const name of gone) await cluster.fault(name, "start");
    await allHealthy(cluster);
    await waitUntilApplied(cluster);
    const events = await eventsAt(cluster);
    expect(events).toMatchObject({ count: 21 });
    for (const name of gone) expect(await eventsAt(cluster, `/replicas/${name}`)).toEqual(events);
  });
});
