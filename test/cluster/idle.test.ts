/** Tests the status that an idle cluster reports, before and after its replicas are evicted from memory. */
import { afterAll, beforeAll, expect, test } from "vitest";
import {
  type Cluster,
  event,
  eventually,
  followersOf,
  leaderOf,
  postUntilAcknowledged,
  ready,
  startCluster,
} from "./harness.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ variables: { SLEEP_AFTER_MS: "500" } });
  await ready(cluster);
});
afterAll(() => cluster.stop());

async function write(): Promise<void> {
  const { status, text } = await cluster.post("/events", event("Noted", { a: 1 }));
  expect(status, text).toBe(200);
}

async function idle(): Promise<void> {
  await eventually("all are idle", async () => {
    const seen = await Promise.all(cluster.names.map((name) => cluster.json(`/replicas/${name}/status`)));
    return seen.every(({ body }) => body.asleep === true);
  });
}

interface Shown {
  readonly status: string;
  readonly raft: { readonly state: string; readonly is_leader: boolean; readonly asleep: boolean };
}

/** Checks that all status routes report the same leader, and that reading them doesn't wake the cluster. */
async function expectOneLeader(leader: string): Promise<void> {
  for (const name of cluster.names) {
    const at = `/replicas/${name}`;
    const leads = name === leader;
    const health = await cluster.json<Shown>(`${at}/health`);
    expect([name, health.body]).toMatchObject([
      name,
      {
        status: "healthy",
        raft: {
          state: leads ? "Leader" : "Follower",
          role: leads ? "leader" : "follower",
          is_leader: leads,
          leader_id: leader,
          asleep: true,
        },
      },
    ]);
    const status = await cluster.json(`${at}/status`);
    expect([name, status.body]).toMatchObject([
      name,
      { is_leader: leads, current_leader: leader, asleep: true },
    ]);
    const metrics = await (await cluster.fetch(`${at}/metrics`)).text();
    expect(metrics).toContain(`consensus_is_leader{node="${name}"} ${leads ? 1 : 0}\n`);
    expect(metrics).toContain(`raft_state{node="${name}",state="leader"} ${leads ? 1 : 0}\n`);
    expect(metrics).toContain(`consensus_asleep{node="${name}"} 1\n`);
    const history = await cluster.json(`${at}/api/v1/history?consistency=stale&step=hour`);
    expect([history.status, history.body]).toMatchObject([200, { step: "hour", circuits: [] }]);
  }
  expect((await cluster.json("/health")).body).toMatchObject({
    coordinator_id: leader,
    raft: { is_leader: true },
  });
  expect((await cluster.json("/readyz")).body).toMatchObject({ ready: true, leader, asleep: true });
  const { body } = await cluster.json<{ members: { node_id: string; role: string }[] }>("/api/v1/cluster");
  expect(body).toMatchObject({ leader, asleep: true, warnings: [] });
  for (const { node_id, role } of body.members) expect(role).toBe(node_id === leader ? "leader" : "follower");
}

test("an idle cluster shows one leader and two followers, even after its replicas are evicted", async () => {
  await write();
  const leader = await leaderOf(cluster);
  await idle();
  await expectOneLeader(leader);
  await cluster.evict();
  const before = cluster.logs.length;
  await expectOneLeader(leader);
  expect(cluster.logs.slice(before).filter((line) => line.includes("raft: woken"))).toEqual([]);
  await write();
  expect(await leaderOf(cluster)).toBe(leader);
});

test("a former leader that restarts while the others are idle doesn't appear as a second leader", async () => {
  const before = await leaderOf(cluster);
  const [one = "", other = ""] = await followersOf(cluster);
  await idle();
  await cluster.fault(before, "stop");
  await postUntilAcknowledged(cluster, "/events", event("Noted", { a: 1 }), "without-the-leader");
  await eventually("the others are idle", async () => {
    const seen = await Promise.all([one, other].map((name) => cluster.json(`/replicas/${name}/status`)));
    return seen.every(({ body }) => body.asleep === true);
  });
  await cluster.fault(before, "start");
  // The event log records who was elected.
  const { body: read } = await cluster.json<{ events: { System?: Record<string, object> }[] }>(
    "/events?include=system",
  );
  const elected = read.events.flatMap(({ System = {} }) => System["leader.elected"] ?? []);
  expect(elected.at(-1)).toMatchObject({ leader_id: await leaderOf(cluster), term: expect.any(Number) });
  await eventually("it follows", async () => {
    const { body } = await cluster.json<Shown>(`/replicas/${before}/health`);
    return body.raft.state === "Follower";
  });
  await idle();
  const leader = await leaderOf(cluster);
  await cluster.evict();
  await expectOneLeader(leader);
});
