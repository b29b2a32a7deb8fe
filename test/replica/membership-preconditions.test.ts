/**
 * Tests that a membership change rechecks each replica's health when the command arrives. The leader can't
 * rely on what it knew earlier, because that may be stale in an idle cluster.
 */
import { afterEach, beforeEach, expect, test } from "vitest";
import type { Change } from "../../src/protocol/rpc.ts";
import type { ChangeResponse } from "../../src/replica/membership/leadership-transfer.ts";
import { EVENT, Group } from "./harness.ts";

let group: Group;
beforeEach(async () => {
  group = await Group.founded();
  await group.time.pass(60_000);
  expect(group.logs.at(-1)).toContain("raft: idle");
});
afterEach(() => group.release());

const ask = (change: Change) => group.call<ChangeResponse>(group.leader, "/membership", change);

test("a removal is rejected if another voter fails while the departing replica is draining", async () => {
  const { platform, time } = group;
  const [leaving, failing] = group.followers;
  let hasFailed = false;
  platform.fate = ({ to, path }) => {
    hasFailed ||= path === "/peer/member";
    return hasFailed && to === failing ? "kept" : "arrives";
  };
  const response = await time.outcome(ask({ change: "remove", node_id: leaving }));
  expect(response).toMatchObject({ code: "removal-unsafe", detail: expect.stringContaining(failing) });
  await group.apply(EVENT);
});

test("a removal is rejected if it relies on a voter that responds to heartbeats but whose storage hangs", async () => {
  const { platform, time } = group;
  const [leaving, hanging] = group.followers;
  await group.apply(EVENT);
  await time.pass(500);
  platform.flushLate_ms = ({ name }) => (name === hanging ? 1e9 : 0);
  const response = await time.outcome(ask({ change: "remove", node_id: leaving }));
  expect(response).toMatchObject({ code: "removal-unsafe" });
  await group.apply(EVENT);
});

test("a learner that responds to /peer/hello but stores no entries is not promoted", async () => {
  const { platform, time } = group;
  const nodeId = "coordinator-4";
  await time.outcome(ask({ change: "add", node_id: nodeId }));
  await time.pass(60_000);
  platform.fate = ({ to, path }) => (to === nodeId && path !== "/peer/hello" ? "kept" : "arrives");
  expect(await time.outcome(ask({ change: "promote", node_id: nodeId }))).toMatchObject({
    code: "learner-behind",
  });
});

test("a partitioned leader rejects a transfer to itself with not-leader", async () => {
  const { platform, time, leader } = group;
  // Wake the cluster, so that the leader has just heard from a quorum.
  await group.apply(EVENT);
  platform.fate = ({ from, to }) => (from.name === leader || to === leader ? "kept" : "arrives");
  expect(await time.outcome(ask({ change: "transfer", to: leader }))).toMatchObject({ type: "not-leader" });
});

test("a transfer to a dead voter is rejected without interrupting writes", async () => {
  const { platform, time } = group;
  const [dead] = group.followers;
  time.stall(1e9, dead);
  platform.fate = ({ to }) => (to === dead ? "kept" : "arrives");
  const asked = ask({ change: "transfer", to: dead });
  for (let writes = 0; writes < 5; writes++) await group.apply(EVENT);
  expect(await time.outcome(asked)).toMatchObject({ code: "learner-behind" });
});

test("a transfer without a target picks the live voter", async () => {
  const { platform, time } = group;
  const [dead, living] = group.followers;
  time.stall(1e9, dead);
  platform.fate = ({ to }) => (to === dead ? "kept" : "arrives");
  expect(await time.outcome(ask({ change: "transfer" }))).toMatchObject({
    type: "transferred",
    leader: living,
  });
});

test("a transfer fails if a replica other than its target is elected", async () => {
  const { platform, time, leader } = group;
  const [mute] = group.followers;
  // The successor campaigns in a higher term, which deposes the leader. Keep both of them from collecting
  // votes, so that the third replica wins.
  platform.fate = (call) =>
    call.from.name === mute || (call.from.name === leader && call.carries("pre-vote-request"))
      ? "lost"
      : "arrives";
  expect(await time.outcome(ask({ change: "transfer", to: mute }))).toMatchObject({
    code: "transfer-failed",
    detail: expect.stringContaining("was elected instead"),
  });
});

test("a transfer without a target skips voters that recently failed to take over", async () => {
  const { platform, time, leader, followers: mute } = group;
  const healthy = ["coordinator-4", "coordinator-5"];
  for (const nodeId of healthy) {
    await time.outcome(ask({ change: "add", node_id: nodeId }));
    expect(await time.outcome(ask({ change: "promote", node_id: nodeId }))).toMatchObject({
      type: "changed",
    });
  }
  platform.fate = (call) => {
    const isLost = mute.includes(call.from.name) || (mute.includes(call.to) && call.carries("timeout-now"));
    return isLost ? "lost" : "arrives";
  };
  for (const to of mute)
    expect(await time.outcome(ask({ change: "transfer", to }))).toMatchObject({ code: "transfer-failed" });
  expect(group.leader).toBe(leader);
  expect(await time.outcome(ask({ change: "transfer" }))).toMatchObject({
    type: "transferred",
    leader: expect.toBeOneOf(healthy),
  });
});

test("a replica that is draining for removal serves clients again if it is elected leader", async () => {
  const { platform, time, leader } = group;
  const [leaving, other] = group.followers;
  let isRetiring = false;
  // Partition the leader as soon as it tells the departing replica to drain. Also block the other follower's
  // calls, so that only the departing replica can win an election.
  platform.fate = ({ from, to, path }) => {
    const isLost = isRetiring && (from.name === leader || to === leader || from.name === other);
    isRetiring ||= path === "/peer/member";
    return isLost ? "kept" : "arrives";
  };
  void ask({ change: "remove", node_id: leaving });
  await time.pass(10_000);
  expect(group.leader).toBe(leaving);
  await group.apply(EVENT);
});
