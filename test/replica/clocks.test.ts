/** Tests how wrong or jumping replica clocks affect clients, workers and operators. */
import { afterEach, expect, test } from "vitest";
import type { ProposeResponse } from "../../src/replica/consensus/proposal-queue.ts";
import { EVENT, Group, type GroupOptions, NAMES } from "./harness.ts";
import { RoutingClient } from "./routing-client.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

let group: Group;
let routed: RoutingClient;
afterEach(() => group.release());

async function found(options: GroupOptions = {}): Promise<void> {
  group = await Group.founded({ onHosts: true, ...options });
  routed = new RoutingClient(group);
}

async function warnings(): Promise<readonly string[]> {
  return (await routed.observe<{ warnings: readonly string[] }>(group.leader, "cluster")).warnings;
}

async function gauge(name: string): Promise<number> {
  const metrics = await routed.observe<string>(group.leader, "metrics");
  return Number(new RegExp(`^${name}\\{.*\\} (.*)$`, "m").exec(metrics)?.[1]);
}

/** Submits a task, and returns how far its timestamp is ahead of the true time. */
async function errorOfEntry(taskId: string): Promise<number> {
  await routed.submit(taskId, { circuit: "other" });
  return ((await routed.task(taskId))?.created_at ?? Number.NaN) - group.time.now;
}

test.each([0, 1] as const)(
  "a leader is elected within seconds after follower %d's clock went back",
  async (nth) => {
    await found();
    const { leader, followers } = group;
    group.time.step(followers[nth], -10 * MINUTE_MS);
    await group.time.pass(200);
    await group.fault(leader, "stop");
    const began = group.time.now;
    await routed.write(EVENT);
    expect(group.time.now - began).toBeLessThan(2_000);
    // The two remaining clocks disagree, so the cluster trusts the one that is consistent with its log's
    // timestamps.
    await group.time.pass(3_000);
    expect(Math.abs(await errorOfEntry("a"))).toBeLessThan(1_000);
  },
);

test("writes continue under load after all three clocks jump back", async () => {
  await found();
  let applied = 0;
  const stop = group.load(4, ({ type }) => {
    if (type === "applied") applied++;
  });
  await group.time.pass(100);
  for (const name of NAMES) group.time.step(name, -10 * MINUTE_MS);
  await group.time.pass(100);
  await routed.write(EVENT);
  applied = 0;
  await group.time.pass(1_500);
  stop();
  expect(applied).toBeGreaterThan(100);
});

test.each([0, MINUTE_MS])(
  "a write succeeds despite lost calls when all clocks jump back after %d ms of idle time",
  async (idleMs) => {
    await found();
    await group.time.pass(idleMs);
    for (const name of NAMES) await routed.observe(name, "health");
    for (const name of NAMES) group.time.step(name, -10 * MINUTE_MS);
    const until = group.time.now + 20;
    group.platform.fate = () => (group.time.now < until ? "lost" : "arrives");
    expect(await routed.write(EVENT)).toMatchObject({ type: "event-appended" });
  },
);

test("proofs and deadlines are unaffected if an idle leader's clock briefly jumps eight days ahead", async () => {
  await found();
  await routed.complete(await routed.lease("proved"));
  await group.time.pass(MINUTE_MS);
  const { leader } = group;
  group.time.step(leader, 8 * DAY_MS);
  await routed.write(EVENT);
  await group.time.pass(3_000);
  group.time.step(leader, -8 * DAY_MS);
  await group.time.pass(MINUTE_MS);
  expect(await routed.task("proved")).toMatchObject({ status: "completed" });
  await routed.submit("urgent", { deadline: group.time.now + HOUR_MS });
  await group.time.pass(1_000);
  expect(await routed.task("urgent")).toMatchObject({ status: "pending" });
});

test("the first entry after an idle day has the right timestamp, even if the fastest follower's clock is behind", async () => {
  await found();
  const [behind] = group.followers;
  await group.passQuickly(DAY_MS);
  group.time.step(behind, -HOUR_MS);
  group.platform.latency = ({ to }) => (to === behind ? 1 : 40);
  expect(Math.abs(await errorOfEntry("a"))).toBeLessThan(1_000);
});

test.each([8 * DAY_MS, -10 * MINUTE_MS])(
  "after the leader's clock jumps by %d ms, a lease expires only once its worker's heartbeats stop",
  async (stepMs) => {
    await found({ variables: { LEASE_MS: "2000" } });
    const leaseId = await routed.lease("long", { max_runtime_ms: MINUTE_MS });
    group.time.step(group.leader, stepMs);
    for (let beat = 0; beat < 6; beat++) {
      await group.time.pass(700);
      expect(await routed.heartbeat(leaseId)).toBe("continue");
    }
    await group.time.pass(4_500);
    expect(await routed.task("long")).toMatchObject({ status: "pending" });
  },
);

test("the first entry after an idle hour has the right timestamp, even if the leader's clock jumped back an hour", async () => {
  await found();
  await group.time.pass(10_000);
  expect(await gauge("consensus_asleep")).toBe(1);
  await group.passQuickly(HOUR_MS);
  group.time.step(group.leader, -HOUR_MS);
  expect(Math.abs(await errorOfEntry("a"))).toBeLessThan(1_000);
});

test("a delayed task becomes pending on time in an idle cluster whose leader's clock jumped back", async () => {
  await found();
  await routed.submit("later", { delay_ms: MINUTE_MS });
  await group.time.pass(10_000);
  group.time.step(group.leader, -HOUR_MS);
  const { commit } = group.seen;
  await group.time.until("an entry ends the delay", 52_000, () => group.seen.commit > commit);
  await group.time.pass(500);
  const read = { query: { type: "task", task_id: "later" }, consistency: "stale" };
  expect(await group.time.outcome(group.call(group.leader, "/read", read))).toMatchObject({
    result: { status: "pending" },
  });
});

test("a lease survives all clocks jumping forward", async () => {
  await found();
  const leaseId = await routed.lease("long");
  for (const name of NAMES) group.time.step(name, 10 * MINUTE_MS);
  await group.time.pass(1_000);
  expect(await routed.heartbeat(leaseId)).toBe("continue");
  expect(await routed.task("long")).toMatchObject({ status: "in_progress", grants: 1, losses: 0 });
  expect(await errorOfEntry("a")).toBeGreaterThan(9 * MINUTE_MS);
});

test.each([
  [HOUR_MS, "3600 s ahead of"],
  [-5_000, "5 s behind"],
])(
  "a leader whose clock is off by %d ms warns about it, and still timestamps entries correctly",
  async (aheadMs, words) => {
    await found();
    const [wrong] = group.followers;
    group.time.step(wrong, aheadMs);
    await group.time.pass(1_000);
    expect(await warnings()).toEqual([expect.stringContaining(`clock of ${wrong} is ${words}`)]);
    await group.time.outcome(group.call(group.leader, "/membership", { change: "transfer", to: wrong }));
    await group.time.pass(1_000);
    expect(await warnings()).toEqual([expect.stringContaining(`clock of ${wrong} is ${words}`)]);
    expect(await gauge("raft_clock_ahead_seconds")).toBeCloseTo(aheadMs / 1_000, 1);
    expect(group.logs.filter((line) => line.includes("clock: ahead_of_majority_ms="))).toHaveLength(1);
    expect(Math.abs(await errorOfEntry("a"))).toBeLessThan(100);
    // The leader's alarm also fires at the correct time.
    await routed.submit("later", { delay_ms: MINUTE_MS });
    await group.time.pass(MINUTE_MS - 1_000);
    const { commit } = group.seen;
    await group.time.until("the delay ends", 2_000, () => group.seen.commit > commit);
  },
);

test("slow responses are not mistaken for clock skew", async () => {
  await found({ variables: { PROFILE: "geo" } });
  group.platform.latencyOfAnswer = () => 1_200;
  await group.time.pass(2_000);
  expect(await warnings()).toEqual([]);
});

test("the leader warns and keeps its timers running while log time is ahead of all clocks", async () => {
  await found({ variables: { PROFILE: "cloudflare" } });
  const leaseId = await routed.lease("a");
  for (const name of NAMES) group.time.step(name, -MINUTE_MS);
  await routed.write(EVENT);
  await group.time.pass(500);
  expect(await warnings()).toEqual([
    expect.stringMatching(/^the log's time is (5\d|60) s ahead of the clocks/),
  ]);
  expect(await gauge("raft_log_ahead_seconds")).toBeGreaterThan(50);

  const pull = (waitMs: number): Promise<ProposeResponse> =>
    group.time.outcome(group.pull({ worker_id: "w", boot_id: "b", max: 1, wait_ms: waitMs }), 5_100);
  expect(await pull(5_000)).toMatchObject({ outcome: { leases: [] } });
  const failure = { error_code: "e", message: "", retryable: true };
  await routed.write({ type: "fail-lease", lease_id: leaseId, worker_id: "w", ...failure });
  expect(await pull(20_000)).toMatchObject({ outcome: { leases: [{ task_id: "a", attempt: 2 }] } });

  await group.time.pass(2 * MINUTE_MS);
  expect(await errorOfEntry("b")).toBeCloseTo(-MINUTE_MS, -3);
  expect(await warnings()).toEqual([]);
});

test("a delayed task becomes pending on a single replica whose log time is ahead of its clock", async () => {
  group = new Group({ variables: { REPLICAS: "1" } });
  routed = new RoutingClient(group);
  const [only] = NAMES;
  group.seen.leader = only;
  await routed.write(EVENT);
  group.time.step(only, -HOUR_MS);
  await routed.observe(only, "health");
  await group.time.pass(1_000);
  await routed.submit("later", { delay_ms: 15_000 });
  await group.time.pass(31_000);
  expect(await routed.task("later")).toMatchObject({ status: "pending" });
});

test("a single replica serves its first requests without waiting for an election timeout", async () => {
  group = new Group({ variables: { REPLICAS: "1", PROFILE: "geo" } });
  routed = new RoutingClient(group);
  const began = group.time.now;
  await routed.observe(NAMES[0], "health");
  await group.time.pass(50);
  await routed.observe(NAMES[0], "health");
  expect(group.time.now - began).toBeLessThan(100);
});
