/**
 * Cloudflare limits the subrequests per invocation, and a timer's subrequests count toward the invocation
 * that set it. These tests lower the limit and check that heartbeats continue well past it without any client
 * traffic. They can't show that Cloudflare counts the same way we do.
 */
import { describe, expect, test } from "vitest";
import { allHealthy, type Cluster, eventually, leaderOf, ready, startCluster } from "./harness.ts";

const HEARTBEAT_MS = 75;
const FOLLOWERS = 2;
const QUIET_MS = 4_000;
/**
 * An allowance for heartbeats sent before the alarm starts a new invocation. The alarm can be late on a busy
 * machine, and the leader requests it again after a second.
 */
const SLACK = FOLLOWERS * Math.ceil(2_000 / HEARTBEAT_MS);

async function metric(cluster: Cluster, replica: string, name: string): Promise<number> {
  const text = await (await cluster.fetch(`/replicas/${replica}/metrics`)).text();
  const [, value] = new RegExp(`^${name}\\{[^}]*\\} (\\d+)$`, "m").exec(text) ?? [];
  if (value === undefined) throw new Error(`${replica} has no metric ${name}`);
  return Number(value);
}

/**
 * Samples the leader and term for `QUIET_MS`. It polls a follower, because a request to the leader would
 * start a new invocation there.
 */
async function quietTime(cluster: Cluster, follower: string): Promise<{ leader: unknown; term: unknown }[]> {
  const seen: { leader: unknown; term: unknown }[] = [];
  const began = Date.now();
  await eventually(
    "the quiet time is over",
    async () => {
      const { body } = await cluster.json(`/replicas/${follower}/status`);
      expect(body.last_heartbeat_ms_ago).toBeLessThan(1_000);
      seen.push({ leader: body.current_leader, term: body.current_term });
      return Date.now() - began > QUIET_MS;
    },
    2 * QUIET_MS,
  );
  return seen;
}

describe("without client traffic, the leader remains stable and no invocation exceeds its limit", () => {
  test.concurrent.each([
    { by: "subrequests", limit: 20, INVOCATION_SUBREQUESTS: "20", INVOCATION_MS: "600000" },
    {
      by: "age",
      limit: FOLLOWERS * Math.ceil(250 / HEARTBEAT_MS),
      INVOCATION_SUBREQUESTS: "1000000",
      INVOCATION_MS: "250",
    },
  ])("when invocations are limited by $by", async ({ limit, INVOCATION_SUBREQUESTS, INVOCATION_MS }) => {
    const variables = {
      HEARTBEAT_MS: String(HEARTBEAT_MS),
      SLEEP_AFTER_MS: "0",
      INVOCATION_SUBREQUESTS,
      INVOCATION_MS,
    };
    const cluster = await startCluster({ variables });
    try {
      await ready(cluster);
      await allHealthy(cluster);
      const leader = await leaderOf(cluster);
      const [follower = ""] = cluster.names.filter((name) => name !== leader);
      const seen = await quietTime(cluster, follower);
      expect(new Set(seen.map((each) => JSON.stringify(each))).size).toBe(1);
      expect(seen[0]?.leader).toBe(leader);
      // Sanity check: these heartbeats would exceed the limit if a single invocation sent them all.
      expect((FOLLOWERS * QUIET_MS) / HEARTBEAT_MS).toBeGreaterThan(limit + SLACK);
      const most = await metric(cluster, leader, "troika_invocation_subrequests_max");
      expect(most).toBeGreaterThan(0);
      expect(most).toBeLessThanOrEqual(limit + SLACK);
      expect(await metric(cluster, leader, "raft_elections_won_total")).toBe(1);
    } finally {
      await cluster.stop();
    }
  });
});
