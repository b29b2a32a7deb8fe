/**
 * Sends requests that have to wait for a leader, with Cloudflare's clock and timing. A request that stops its
 * clock is never answered. `.ci/run` also repeats other cluster tests under that clock.
 */
import { expect, type TestContext, test } from "vitest";
import { CLOUDFLARE_CLOCK_WORKER } from "../support/bundle.ts";
import { type Cluster, event, followersOf, leaderOf, startClusterForTest } from "./harness.ts";

/** Far beyond the router's own deadline, so that it only catches a hang. */
const HANG_MS = 30_000;

function start(context: TestContext): Promise<Cluster> {
  return startClusterForTest(context, { variables: { PROFILE: "cloudflare" } }, CLOUDFLARE_CLOCK_WORKER);
}

function write(cluster: Cluster) {
  const body = JSON.stringify(event("Noted", {}));
  return cluster.json("/events", { method: "POST", body, signal: AbortSignal.timeout(HANG_MS) });
}

test.concurrent("a write and a long poll that meet a failover are answered", async (context) => {
  const cluster = await start(context);
  const leader = await leaderOf(cluster);
  expect((await write(cluster)).status).toBe(200);
  const poll = cluster.json("/events?after=1&wait=20", { signal: AbortSignal.timeout(HANG_MS) });
  await cluster.fault(leader, "stop");
  const [written, polled] = await Promise.all([write(cluster), poll]);
  expect(written.status, written.text).toBe(200);
  expect(polled.body).toMatchObject({ count: 1 });
});

test.concurrent("a write without a quorum is refused at its deadline", async (context) => {
  const cluster = await start(context);
  const leader = await leaderOf(cluster);
  const [follower = ""] = await followersOf(cluster);
  for (const name of [leader, follower]) await cluster.fault(name, "stop");
  const { status, text } = await write(cluster);
  expect(status, text).toBe(503);
});
