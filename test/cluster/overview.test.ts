/**
 * Tests what the overview reports for a healthy cluster, and that it keeps responding as the replicas are
 * stopped one by one.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Overview, ReplicaOverview } from "../../src/api/overview.ts";
import {
  allHealthy,
  type Cluster,
  event,
  eventually,
  followersOf,
  leaderOf,
  ready,
  startCluster,
  waitUntilApplied,
} from "./harness.ts";
import { LONG_LEASES, submitTask, TestProver, taskOf } from "./provers.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({
    variables: { ...LONG_LEASES, SLEEP_AFTER_MS: "500", LOCATION_HINTS: "weur,eeur,wnam" },
  });
  await ready(cluster);
});
afterAll(() => cluster.stop());

async function overview(prefix = ""): Promise<Overview> {
  const { status, body, text } = await cluster.json<Overview>(`${prefix}/api/v1/overview`);
  expect(status, text).toBe(200);
  return body;
}

function shown({ replicas }: Overview, name: string): ReplicaOverview {
  const replica = replicas.find(({ node_id }) => node_id === name);
  if (replica === undefined) throw new Error(`the overview does not list ${name}`);
  return replica;
}

test("reading the overview doesn't wake an idle cluster, even after its replicas are evicted", async () => {
  await cluster.post("/events", event("Noted", {}));
  await eventually("the cluster is idle", async () => (await overview()).asleep);
  const { leader, applied_index } = await overview();
  for (const name of cluster.names) {
    // Load the replica first, because it may have been evicted already, and only a loaded replica can be
    // evicted.
    await overview(`/replicas/${name}`);
    await cluster.evict(name);
  }
  const before = cluster.logs.length;
  for (let look = 0; look < 5; look++) {
    expect(await overview()).toMatchObject({
      asleep: true,
      leader,
      applied_index,
      failures_tolerated_now: 1,
      warnings: [],
    });
  }
  expect(cluster.logs.slice(before).filter((line) => line.includes("raft: woken"))).toEqual([]);
});

test("the overview shows a healthy cluster's replicas, queue and workers", async () => {
  const prover = new TestProver(cluster, "w", 2);
  await prover.register();
  let taskId = "";
  for (const tag of ["a", "b", "c"]) taskId = await submitTask(cluster, { tags: [tag] });
  await prover.takeOne();
  const leader = await leaderOf(cluster);
  await allHealthy(cluster);
  await waitUntilApplied(cluster);
  const seen = await overview();
  expect(seen).toMatchObject({
    cluster_id: "test",
    source: leader,
    leader,
    asleep: false,
    voters: 3,
    quorum: 2,
    failures_tolerated_now: 1,
    warnings: [],
    tasks: { pending: 2, assigned: 1, completed: 0 },
    backlog: { tasks: 3 },
    circuits: { merkle: { waiting: 2, leased: 1, provers: 1, slots: 2 } },
    workers: { total: 1, active: 1, suspect: 0, dead: 0 },
    capacity: { total: 2, used: 1, available: 1 },
  });
  const since = Date.parse(seen.leader_since ?? "");
  expect(since).toBeLessThanOrEqual(Date.parse(seen.now));
  const appliedAt = Date.parse(seen.applied_at ?? "");
  // Use the task's log timestamp as the lower bound instead of the wall clock, because log time can lag after
  // a replica stalls.
  const { created_at } = await taskOf(cluster, taskId);
  expect(appliedAt).toBeGreaterThanOrEqual(Date.parse(created_at));
  expect(appliedAt).toBeLessThanOrEqual(Date.parse(seen.now));
  for (const [index, name] of cluster.names.entries()) {
    const { body: status } = await cluster.json(`/replicas/${name}/status`);
    expect(shown(seen, name)).toMatchObject({
      role: name === leader ? "leader" : "follower",
      term: status.current_term,
      partition_state: "healthy",
      region: ["weur", "eeur", "wnam"][index],
      first: status.first_log_index,
      last: status.last_log_index,
      ...(name === leader ? {} : { follows: leader, heard_ms_ago: expect.any(Number) }),
    });
  }
});

test("the overview under /replicas/{id} shows only that replica", async () => {
  const [follower = ""] = await followersOf(cluster);
  const seen = await overview(`/replicas/${follower}`);
  expect(seen.source).toBe(follower);
  expect(seen.replicas.map(({ node_id }) => node_id)).toEqual([follower]);
});

test("the overview shows active faults", async () => {
  const [follower = ""] = await followersOf(cluster);
  await cluster.post(`/api/v1/faults/${follower}`, { action: "degrade", delay_ms: 20 });
  expect(shown(await overview(), follower)).toMatchObject({
    fault: { isolated: false, delay_ms: 20, drop_rate: 0 },
  });
  await cluster.fault(follower, "heal");
  expect(shown(await overview(), follower)).not.toHaveProperty("fault");
});

test("the overview responds with one, two or all replicas stopped, and recovers when they restart", async () => {
  const leader = await leaderOf(cluster);
  const [one = "", other = ""] = await followersOf(cluster);
  const stopped = { problem: "replica-stopped", detail: expect.any(String) };

  await cluster.fault(one, "stop");
  const degraded = await eventually("no further failure is tolerated", async () => {
    const seen = await overview();
    return seen.failures_tolerated_now === 0 && seen;
  });
  expect(degraded).toMatchObject({ leader, source: leader, tasks: { pending: 2 } });
  expect(shown(degraded, one)).toEqual({ node_id: one, ...stopped });

  await cluster.fault(other, "stop");
  const alone = await eventually("there is no leader", async () => {
    const seen = await overview();
    return seen.leader === undefined && seen;
  });
  expect(alone).toMatchObject({ source: leader, asleep: false, tasks: { pending: 2 }, quorum: 2 });
  expect(alone.replicas.map(({ problem }) => problem).toSorted()).toEqual([
    "replica-stopped",
    "replica-stopped",
    undefined,
  ]);

  await cluster.fault(leader, "stop");
  const none = await overview();
  expect(none.replicas).toEqual(cluster.names.map((nodeId) => ({ node_id: nodeId, ...stopped })));
  expect(none).not.toHaveProperty("source");
  expect(none).not.toHaveProperty("tasks");
  expect(await overview(`/replicas/${leader}`)).toMatchObject({
    replicas: [{ node_id: leader, ...stopped }],
  });

  await Promise.all(cluster.names.map((name) => cluster.fault(name, "start")));
  await eventually("one failure is tolerated again", async () => {
    const seen = await overview();
    return seen.leader !== undefined && seen.failures_tolerated_now === 1;
  });
});
