/**
 * Tests a cluster on workerd with Cloudflare's production behavior simulated, using 70 ms round trips and 200
 * ms writes. Upper bounds on wake-up and election times are checked elsewhere: in virtual time by
 * test/replica/production.test.ts, and in real time by bench/production.ts.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Observed } from "../support/production-rules.ts";
import {
  type Cluster,
  event,
  eventually,
  postUntilAcknowledged,
  ready,
  slowestClock,
  startCluster,
} from "./harness.ts";

let cluster: Cluster;
beforeAll(async () => {
  const PRODUCTION = JSON.stringify({ round_trip_ms: 70, write_ms: 200 });
  cluster = await startCluster({ variables: { PRODUCTION, SLEEP_AFTER_MS: "500", LOG_FORMAT: "json" } });
  await ready(cluster);
});
afterAll(() => cluster.stop());

const write = (key: string) => postUntilAcknowledged(cluster, "/events", event("Noted", { key }), key);

test("the cluster wakes from hibernation, and each write waits for durable storage and two round trips", async () => {
  await write("before");
  await eventually("the group is idle", async () => {
    const texts = await Promise.all(
      cluster.names.map(async (name) => (await cluster.fetch(`/replicas/${name}/metrics`)).text()),
    );
    return texts.every((text) => /^consensus_asleep\S* 1$/m.test(text));
  });
  await cluster.evict();
  for (const seq of [2, 3, 4]) {
    const began = await slowestClock(cluster);
    expect(await write(`after-${seq}`)).toMatchObject({ seq });
    expect(Date.now() - began).toBeGreaterThan(330);
  }
  const { body } = await cluster.json<Observed>("/production");
  expect(body.instances).toBeGreaterThanOrEqual(6);
  expect(body.depth_errors).toBe(0);
});

test("logs are emitted as structured objects", () => {
  expect(cluster.logs.join("\n")).toMatch(/replica: 'coordinator-\d',\s+message: 'raft: election won/);
});

test("an overloaded cluster responds with Retry-After and writes nothing", async () => {
  const { seq } = await write("before-overload");
  await cluster.post("/production", { overloaded: cluster.names });
  const { status, body, headers } = await cluster.post("/events", event("Noted", {}));
  expect([status, body.code, headers.get("retry-after")]).toEqual([503, "overloaded", "1"]);
  await cluster.post("/production", { overloaded: [] });
  expect(await write("after-overload")).toMatchObject({ seq: Number(seq) + 1 });
});

test("the overview shows replicas that take 600 ms to answer", async () => {
  await cluster.post("/production", { round_trip_ms: 600 });
  const reachable = async () => {
    const { body } = await cluster.json<{ replicas: { problem?: string }[] }>("/api/v1/overview");
    return body.replicas.map((replica) => replica.problem === undefined);
  };
  await expect.poll(reachable).toEqual([true, true, true]);
});
