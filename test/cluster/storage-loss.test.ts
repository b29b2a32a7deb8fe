/** Replicas that have lost their storage must not vote under their old identities. */
import { describe, expect, test } from "vitest";
import { eventKinds, foundings, write } from "./founding.ts";
import {
  allHealthy,
  type Cluster,
  event,
  eventually,
  leaderOf,
  ready,
  startClusterForTest,
  waitUntilApplied,
} from "./harness.ts";
import { loseStorage } from "./storage.ts";

async function expectLost(cluster: Cluster, name: string): Promise<void> {
  const health = await eventually(`${name} says that its storage is lost`, async () => {
    const { body } = await cluster.json(`/replicas/${name}/health`);
    return String(body.reason).includes("storage lost") ? body : undefined;
  });
  expect(health).toMatchObject({ status: "unhealthy", raft: { is_leader: false, term: 0, role: "blank" } });
  const { body } = await cluster.json(`/replicas/${name}/status`);
  expect(body).toMatchObject({ current_term: 0, voted_for: null, last_log_index: 0, is_leader: false });
}

describe.concurrent("a replica that has lost its storage", () => {
  test("reports the loss and takes part in no election, while the others continue", async (context) => {
    const cluster = await startClusterForTest(context);
    await write(cluster, "Before");
    await waitUntilApplied(cluster);
    await cluster.restart(() => loseStorage(cluster, ["coordinator-2"]));
    await ready(cluster);
    await expectLost(cluster, "coordinator-2");
    expect(await eventKinds(cluster)).toEqual(["Before"]);
    await write(cluster, "Between");

    for (let election = 0; election < 2; election++) {
      const leader = await leaderOf(cluster);
      expect(leader).not.toBe("coordinator-2");
      const { body: before } = await cluster.json(`/replicas/${leader}/status`);
      await cluster.fault(leader, "reset");
      // The replica responds before it resets, so a quick write could still commit in the old term.
      await eventually("the term has ended", async () => {
        await cluster.json("/events");
        return Number((await cluster.json("/status")).body.current_term) > Number(before.current_term);
      });
      await write(cluster, `Elected${election}`);
      const { body: after } = await cluster.json("/status");
      expect(after.current_term).toBeGreaterThan(Number(before.current_term));
      await expectLost(cluster, "coordinator-2");
    }

    const own = await cluster.json("/replicas/coordinator-2/events");
    expect([own.status, own.body.code]).toEqual([503, "storage-lost"]);
    const forwarded = await cluster.post("/replicas/coordinator-2/events", event("Forwarded", {}));
    expect(forwarded.status).toBe(200);
    expect(await eventKinds(cluster)).toEqual(["Before", "Between", "Elected0", "Elected1", "Forwarded"]);
    expect(foundings(cluster)).toHaveLength(1);

    await cluster.restart();
    await ready(cluster);
    await expectLost(cluster, "coordinator-2");
    expect(await write(cluster, "Restarted")).toBe(6);
  });

  test("doesn't bootstrap a second cluster, even if it is the first replica", async (context) => {
    const cluster = await startClusterForTest(context);
    await write(cluster, "Before");
    await waitUntilApplied(cluster);
    await cluster.restart(() => loseStorage(cluster, ["coordinator-1"]));
    await ready(cluster);
    await expectLost(cluster, "coordinator-1");
    await write(cluster, "After");
    expect(await eventKinds(cluster)).toEqual(["Before", "After"]);
    expect(foundings(cluster)).toHaveLength(1);
    await eventually("another replica says so", async () =>
      cluster.logs.some((line) => /coordinator-1 reports incarnation/.test(line)),
    );
  });

  test("can't form a quorum with another replica that has also lost its storage", async (context) => {
    const cluster = await startClusterForTest(context);
    await write(cluster, "Before");
    await waitUntilApplied(cluster);
    const last = (await cluster.json("/status")).body.last_log_index;
    await cluster.restart(() => loseStorage(cluster, ["coordinator-1", "coordinator-2"]));
    await expectLost(cluster, "coordinator-1");
    await expectLost(cluster, "coordinator-2");
    const refused = await cluster.post("/events", event("Refused", {}));
    expect(refused.status, refused.text).toBe(503);
    const { body: kept } = await cluster.json("/replicas/coordinator-3/status");
    expect(kept).toMatchObject({ is_leader: false, last_log_index: last });
    expect(foundings(cluster)).toHaveLength(1);
  });
});

test.concurrent("a cluster that has lost all its storage bootstraps again with a new ID", async (context) => {
  const cluster = await startClusterForTest(context);
  await write(cluster, "Before");
  await cluster.restart(() => loseStorage(cluster, cluster.names));
  await ready(cluster);
  await allHealthy(cluster);
  expect(await eventKinds(cluster)).toEqual([]);
  expect(await write(cluster, "After")).toBe(1);
  expect(new Set(foundings(cluster)).size).toBe(2);
});
