/**
 * Tests which requests fail and which still succeed when two of three replicas are stopped. A rejected write
 * must never take effect, and stopped replicas must stay stopped across a restart.
 */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { ProblemBody } from "../../src/api/problem.ts";
import {
  allHealthy,
  type Cluster,
  event,
  eventually,
  leaderOf,
  postUntilAcknowledged,
  ready,
  startCluster,
  waitUntilApplied,
} from "./harness.ts";
import { submitTask, TestProver, taskOf } from "./provers.ts";

let cluster: Cluster;
let running: string;
let stopped: readonly string[];
let kept: string;

beforeAll(async () => {
  cluster = await startCluster();
  await ready(cluster);
  await cluster.post("/events", event("Kept", {}));
  kept = await submitTask(cluster);
  await new TestProver(cluster, "w").register();
  await waitUntilApplied(cluster);
  // Leave the leader running, because it is the replica that might wrongly keep serving requests.
  running = await leaderOf(cluster);
  stopped = cluster.names.filter((name) => name !== running);
  await Promise.all(stopped.map((name) => cluster.fault(name, "stop")));
});
afterAll(() => cluster.stop());

function unready(): Promise<boolean> {
  return eventually("the cluster is not ready", async () => (await cluster.fetch("/readyz")).status === 503);
}

async function eventKinds(): Promise<readonly string[]> {
  const { body } = await cluster.json<{ events: { Critical: object }[] }>("/events");
  return body.events.map(({ Critical }) => Object.keys(Critical)[0] ?? "");
}

describe("with two of three replicas stopped", () => {
  test("a stopped replica responds with 503 on all its routes, without Raft status", async () => {
    const [name = ""] = stopped;
    for (const [method, path] of [
      ["GET", "/"],
      ["GET", "/livez"],
      ["GET", "/readyz"],
      ["GET", "/health"],
      ["GET", "/status"],
      ["GET", "/metrics"],
      ["GET", "/events"],
      ["GET", "/events?consistency=stale"],
      ["POST", "/events"],
      ["GET", `/api/v1/tasks/${kept}`],
      ["GET", `/api/v1/tasks/${kept}?consistency=stale`],
      ["POST", "/api/v1/tasks/merkle"],
      ["GET", "/api/v1/tasks/17"],
      ["GET", "/api/v1/workers"],
      ["GET", "/api/v1/circuits"],
      ["POST", "/api/v1/workers/w/pull"],
    ] as const) {
      const body = path === "/events" ? event("Refused", {}) : { leaves: ["0x1"], boot_id: "boot-1" };
      const init = method === "POST" ? { method, body: JSON.stringify(body) } : {};
      const reply = await cluster.json<ProblemBody>(`/replicas/${name}${path}`, init);
      expect([reply.status, reply.body.code], `${method} ${path}: ${reply.text}`).toEqual([
        503,
        "replica-stopped",
      ]);
      expect(reply.text).not.toContain('"raft"');
      expect(reply.headers.get("retry-after")).toMatch(/^[1-9]/);
    }
  });

  // test/router uses a fake clock to test how quickly these requests are rejected.
  test("writes and linearizable reads are refused, and stale reads succeed", async () => {
    // A failing /readyz isn't enough, because it also fails when the leader is merely slow and still appends
    // writes.
    await eventually("the leader has stepped down", async () => {
      return (await cluster.json(`/replicas/${running}/status`)).body.is_leader === false;
    });
    await unready();
    const post = (path: string, body: object) => cluster.post<ProblemBody>(path, body);
    const get = (path: string) => cluster.json<ProblemBody>(path);
    const refused = await Promise.all([
      post("/events", event("Refused", {})),
      post(`/replicas/${running}/events`, event("RefusedToo", {})),
      post("/api/v1/tasks/merkle", { leaves: ["0xdead"] }),
      post("/api/v1/workers", {
        worker_id: "refused",
        boot_id: "b",
        max_concurrent_tasks: 1,
        circuits: [],
      }),
      post("/api/v1/workers/w/drain", {}),
      get("/events"),
      get(`/api/v1/tasks/${kept}`),
      get(`/replicas/${running}/api/v1/tasks/${kept}`),
      get(`/api/v1/tasks/${kept}?wait=3`),
    ]);
    for (const reply of refused) {
      expect([reply.status, reply.body.code], reply.text).toEqual([503, "no-leader"]);
      expect(reply.body.retryable).toBe(true);
      expect(reply.headers.get("retry-after")).toMatch(/^[1-9]/);
    }
    expect(refused[0]?.body).toMatchObject({
      success: false,
      log_index: null,
      message: expect.stringContaining("nothing was changed"),
    });
    for (const read of refused.slice(5)) expect(read.body.http_hint).toContain("?consistency=stale");

    for (const prefix of ["", `/replicas/${running}`]) {
      const events = await cluster.json(`${prefix}/events?consistency=stale`);
      expect([events.status, events.body]).toEqual([200, { events: [{ Critical: { Kept: {} } }], count: 1 }]);
      expect(Number(events.headers.get("x-raft-applied-index"))).toBeGreaterThan(0);
      const task = await cluster.json(`${prefix}/api/v1/tasks/${kept}?consistency=stale`);
      expect([task.status, task.body.status]).toEqual([200, "pending"]);
    }
  });

  test("health, status and metrics still respond, and report the problem", async () => {
    expect((await cluster.fetch("/livez")).status).toBe(200);
    const own = await cluster.json(`/replicas/${running}/health`);
    expect([own.status, own.body.coordinator_id]).toEqual([200, running]);
    expect(["degraded", "unhealthy"]).toContain(own.body.status);
    expect(own.body.reason).toEqual(expect.any(String));
    await eventually("the cluster is called unhealthy", async () => {
      const { status, body } = await cluster.json("/health");
      return status === 503 && body.status === "unhealthy";
    });
    expect((await cluster.json("/status")).status).toBe(200);
    expect((await cluster.fetch("/metrics")).status).toBe(200);
  });

  test("stopped replicas stay stopped when the processes restart", async () => {
    await cluster.restart();
    await unready();
    for (const name of stopped) {
      const { status, body } = await cluster.json(`/replicas/${name}/health`);
      expect([status, body.code]).toEqual([503, "replica-stopped"]);
    }
    const { body } = await cluster.json("/events?consistency=stale");
    expect(body).toEqual({ events: [{ Critical: { Kept: {} } }], count: 1 });
  });

  test("the cluster recovers once the replicas are started, and no rejected write takes effect", async () => {
    for (const name of stopped) await cluster.fault(name, "start");
    await ready(cluster);
    await allHealthy(cluster);
    const { body: written } = await cluster.post("/events", event("Afterwards", {}));
    expect(written).toMatchObject({ success: true, seq: 2 });
    await waitUntilApplied(cluster);
    expect(await eventKinds()).toEqual(["Kept", "Afterwards"]);
    expect((await cluster.json<{ items: unknown[] }>("/api/v1/tasks")).body.items).toHaveLength(1);
    expect(await taskOf(cluster, kept)).toMatchObject({ status: "pending" });
    const { body: workers } = await cluster.json<{ items: object[] }>("/api/v1/workers");
    expect(workers.items).toMatchObject([{ worker_id: "w", draining: false }]);
  });
});

describe("a stopped replica", () => {
  test("does not interrupt writes and reads", async () => {
    const leader = await leaderOf(cluster);
    await cluster.fault(leader, "stop");
    // Retry the write, because on a busy machine the first request can time out before the election ends.
    // test/failover checks the election's duration in virtual time.
    const body = await postUntilAcknowledged(cluster, "/events", event("WithTwo", {}), "with-two");
    expect(body.success).toBe(true);
    expect(await eventKinds()).toContain("WithTwo");
    await cluster.fault(leader, "start");
    await allHealthy(cluster);
    expect((await cluster.json(`/replicas/${leader}/events`)).text).toContain("WithTwo");
  });
});
