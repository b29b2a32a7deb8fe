/**
 * Injects each kind of failure under a light, mixed load, and checks that the API's guarantees still hold.
 * Recovery time is measured by the benchmarks, not here.
 */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Findings, startLoad } from "../support/load/load.ts";
import {
  allHealthy,
  type Cluster,
  event,
  eventually,
  leaderOf,
  postUntilAcknowledged,
  ready,
  startCluster,
} from "./harness.ts";

/** A generous timeout for busy machines. These tests don't measure recovery time. */
const TIMEOUT_MS = 30_000;

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ variables: { BENCH: "on", LEASE_MS: "3000" } });
  await ready(cluster);
});
afterAll(() => cluster.stop());

/**
 * Injects `failure` under load and waits until new writes are acknowledged. Then calls `cure` and checks that
 * the load saw no violated guarantees.
 */
async function survives(
  name: string,
  failure: () => Promise<void>,
  cure: () => Promise<void> = async () => {},
): Promise<void> {
  const load = await startLoad({
    url: cluster.url,
    replicas: cluster.names,
    name,
    writers: 2,
    readers: 1,
    pause_ms: 20,
  });
  let findings: Findings;
  try {
    await eventually("the load runs", async () => load.acknowledged.length > 20, TIMEOUT_MS);
    await failure();
    const failedAt = performance.now();
    const goesOn = async () => load.acknowledged.some(({ sent_at }) => sent_at > failedAt);
    await eventually("writes go on", goesOn, TIMEOUT_MS);
  } finally {
    await cure();
    await allHealthy(cluster);
    findings = await load.stop();
  }
  const { broken, ...figures } = findings;
  expect(broken).toEqual([]);
  for (const [what, count] of Object.entries(figures))
    if (typeof count === "number") expect(count, what).toBeGreaterThan(0);
}

describe("no event, operation, task or stream message is lost or duplicated", () => {
  test("when the leader is stopped and another replica takes over", async () => {
    const before = await leaderOf(cluster);
    await survives(
      "stop",
      () => cluster.fault(before, "stop"),
      async () => {
        expect(await leaderOf(cluster)).not.toBe(before);
        await cluster.fault(before, "start");
      },
    );
  });

  test("when the leader is isolated from its peers but still reachable by clients", async () => {
    const before = await leaderOf(cluster);
    await survives(
      "isolate",
      () => cluster.fault(before, "isolate"),
      async () => {
        expect(await leaderOf(cluster)).not.toBe(before);
        await cluster.fault(before, "heal");
      },
    );
  });

  test("when the leader is reset and loses its in-memory state", async () => {
    const before = await leaderOf(cluster);
    await survives("reset", () => cluster.fault(before, "reset"));
    const started = new RegExp(`replica=${before} replica: started last_index=[1-9]`);
    expect(cluster.logs.filter((line) => started.test(line)).length).toBeGreaterThan(0);
  });

  test("when a follower is stopped and later has to catch up", async () => {
    const leader = await leaderOf(cluster);
    const [follower = ""] = cluster.names.filter((name) => name !== leader);
    await survives(
      "follower",
      () => cluster.fault(follower, "stop"),
      () => cluster.fault(follower, "start"),
    );
  });

  test("when all replicas are reset simultaneously", async () => {
    await survives("all", async () => {
      await Promise.all(cluster.names.map((name) => cluster.fault(name, "reset")));
    });
  });
});

interface Listed {
  readonly events: readonly unknown[];
  readonly count: number;
}

describe("an isolated leader", () => {
  test("never serves a linearizable read that misses a write acknowledged by the new leader", async () => {
    const isolated = await leaderOf(cluster);
    const [other = ""] = cluster.names.filter((name) => name !== isolated);
    const before = (await cluster.json<Listed>("/events")).body.count;
    await cluster.fault(isolated, "isolate");

    const key = "written-to-new-leader";
    const write = postUntilAcknowledged(cluster, `/replicas/${other}/events`, event("Written", { key }), key);
    // These reads begin while the isolated replica may still regard itself as the leader. It must not serve
    // them from its own state.
    const early = Array.from({ length: 5 }, () =>
      cluster.json<Listed>(`/replicas/${isolated}/events?after=${before}`),
    );
    const { seq } = await write;
    expect(seq).toBe(before + 1);
    const late = Array.from({ length: 5 }, () =>
      cluster.json<Listed>(`/replicas/${isolated}/events?after=${before}`),
    );
    const stale = await cluster.json<Listed>(
      `/replicas/${isolated}/events?consistency=stale&after=${before}`,
    );
    expect([stale.status, stale.body.events]).toEqual([200, []]);
    expect(Number(stale.headers.get("x-raft-applied-index"))).toBeGreaterThan(0);
    for (const read of await Promise.all([...early, ...late])) {
      expect([read.status, (read.body as { code?: string }).code], read.text).toEqual([503, "no-leader"]);
    }

    await cluster.fault(isolated, "heal");
    await allHealthy(cluster);
    const healed = await cluster.json<Listed>(`/replicas/${isolated}/events?after=${before}`);
    expect(healed.body.events).toEqual([{ Critical: { Written: { key } } }]);
  });
});
