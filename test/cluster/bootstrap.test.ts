/** Tests cluster bootstrap with real storage. test/replica/bootstrap.test.ts covers the decision logic. */
import { describe, expect, test } from "vitest";
import type { Founding } from "../../src/replica/bootstrap.ts";
import { eventKinds, foundings, write } from "./founding.ts";
import { allHealthy, event, eventually, ready, startCluster } from "./harness.ts";

describe.concurrent("bootstrap", () => {
  test("waits for an unresponsive replica, reports its name, and rejects writes in the meantime", async (context) => {
    const cluster = await startCluster();
    context.onTestFinished(() => cluster.stop());
    // Stop the replica before the router receives its first request.
    await cluster.call("coordinator-3", "/fault", { action: "stop" });
    const first = await eventually("coordinator-1 says for whom it waits", async () => {
      const { body } = await cluster.json("/replicas/coordinator-1/health");
      return String(body.reason).includes("coordinator-3") ? body : undefined;
    });
    expect(first).toMatchObject({
      status: "unhealthy",
      reason: "waiting for coordinator-3 before bootstrapping the cluster",
      raft: { state: "Follower", is_leader: false, term: 0, leader_address: "" },
    });
    const second = await cluster.json("/replicas/coordinator-2/health");
    expect(second.body.reason).toBe("waiting for coordinator-1 to bootstrap the cluster");
    const { status, body } = await cluster.json("/readyz");
    expect([status, body.ready]).toEqual([503, false]);
    const refused = await cluster.post("/events", event("TooEarly", {}));
    expect([refused.status, refused.body.code], refused.text).toEqual([503, "not-founded"]);
    expect(refused.body.detail).toMatch(/waiting for .* bootstrap/);
    expect(foundings(cluster)).toEqual([]);

    await cluster.fault("coordinator-3", "start");
    await ready(cluster);
    await allHealthy(cluster);
    expect(foundings(cluster)).toHaveLength(1);
    expect(await eventKinds(cluster)).toEqual([]);
    expect(await write(cluster, "Founded")).toBe(1);
  });

  test("creates only one cluster if all replicas start at the same time", async (context) => {
    const cluster = await startCluster();
    context.onTestFinished(() => cluster.stop());
    const asked = cluster.names.flatMap((name) => [name, name, name]);
    await Promise.all(asked.map((name) => cluster.call(name, "/observe", { what: "leadership" })));
    await ready(cluster);
    await allHealthy(cluster);
    expect(foundings(cluster)).toHaveLength(1);
    const joined = cluster.logs.filter((line) =>
      line.includes(`bootstrap: joined founding_id=${foundings(cluster)[0]}`),
    );
    expect(joined).toHaveLength(2);
  });

  test("completes even if all processes are killed partway through", async (context) => {
    const cluster = await startCluster();
    context.onTestFinished(() => cluster.stop());
    await Promise.all(cluster.names.map((name) => cluster.call(name, "/observe", { what: "leadership" })));
    for (let crash = 0; crash < 3; crash++) await cluster.restart();
    await ready(cluster);
    await allHealthy(cluster);
    // Check the logs of the replicas that joined, because they only ever see a cluster ID that has been
    // stored. The bootstrapping replica's log is unreliable: it may be killed before its line is written, or
    // after it has logged an ID but before it has stored it.
    const joined = cluster.logs.flatMap((line) => /: joined founding_id=(\S+)/.exec(line)?.[1] ?? []);
    const hellos = await Promise.all(cluster.names.map((name) => cluster.call(name, "/peer/hello", {})));
    const stored = hellos.map(({ founding }) => (founding as Founding).founding_id);
    expect([...new Set([...joined, ...stored])]).toEqual([expect.any(String)]);
    expect(await write(cluster, "Founded")).toBe(1);
  });
});
