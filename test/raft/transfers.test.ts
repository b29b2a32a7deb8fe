/**
 * Tests leadership transfer: what the successor's log must contain, how leader stickiness is bypassed, which
 * requests are rejected during a transfer, and what happens if it fails.
 */
import { describe, expect, test } from "vitest";
import { Group } from "./harness/group.ts";
import { append, at, heartbeat, matched, only, timeoutNow, voteResponse } from "./harness/messages.ts";
import { log, Replica, TIMING, voters } from "./harness/replica.ts";
import { Random } from "./simulation/random.ts";

const { heartbeatInterval, leaderStickiness } = TIMING;

function led(): Group {
  const group = new Group(voters("a", "b", "c"));
  group.elect("a");
  return group;
}

describe("a leadership transfer", () => {
  test("elects the successor immediately, despite leader stickiness", () => {
    const group = led();
    const a = group.get("a");
    expect(a.raft.transferLeadership("c")).toEqual({ type: "started" });
    expect(a.leading.successor).toBe("c");
    group.settle();
    expect(group.now).toBe(0);
    expect(group.leader?.id).toBe("c");
    for (const { status } of group.replicas.values()) expect(status).toMatchObject({ leader: "c", term: 2 });
    expect(only(group.sent, "pre-vote-request").every(({ term }) => term === 1)).toBe(true);
    expect(only(group.sent, "vote-request").filter(({ transfer }) => transfer)).toMatchObject([
      { from: "c", term: 2 },
      { from: "c", term: 2 },
    ]);
  });

  test("waits until the successor has the whole log", () => {
    const group = led();
    const a = group.get("a");
    a.raft.propose("x");
    const sent = a.pump();
    a.raft.transferLeadership("c");
    expect(a.pump()).toEqual([]);
    a.step(matched(["b", "a", 1], 2));
    expect(a.status).toMatchObject({ commit: 2, successor: "c" });
    const urged = a.step(matched(["c", "a", 1], 2));
    expect(only(urged, "timeout-now")).toEqual([timeoutNow(["a", "c", 1], at(1, 2))]);
    expect(sent).toHaveLength(2);
  });

  test("makes the leader reject proposals and membership changes, with a hint about the successor", () => {
    const group = led();
    const a = group.get("a");
    group.isolate("c");
    a.raft.transferLeadership("c");
    const refusal = { type: "transferring", successor: "c" };
    expect(a.raft.propose("x")).toEqual({ type: "refused", refusal });
    expect(a.raft.proposeMembership([{ type: "remove", replica: "b" }])).toEqual({
      type: "refused",
      refusal,
    });
    expect(a.raft.transferLeadership("b")).toEqual({ type: "refused", refusal });
    expect(a.raft.transferLeadership("c")).toEqual({ type: "started" });
    expect(a.raft.readIndex("r")).toEqual({ type: "started" });
  });

  test("trap 19: is rejected if the successor is behind, is not a voter, or is already the leader", () => {
    const group = new Group({ ...voters("a", "b", "c"), learners: ["l"] });
    const a = group.elect("a");
    for (const id of ["a", "l", "stranger"]) {
      expect(a.raft.transferLeadership(id)).toMatchObject({
        type: "refused",
        refusal: { type: "invalid-change" },
      });
    }
    group.isolate("c");
    a.raft.propose("x");
    group.settle();
    group.pass(leaderStickiness);
    expect(a.raft.transferLeadership("c")).toEqual({
      type: "refused",
      refusal: { type: "learner-behind", matched: 1 },
    });
    expect(group.get("b").raft.transferLeadership("c")).toEqual({
      type: "refused",
      refusal: { type: "not-leader", leader: "a" },
    });
  });

  test("succeeds if the successor was briefly unreachable but missed no entries", () => {
    const group = led();
    const a = group.get("a");
    group.isolate("c");
    a.raft.reportUnreachable("c");
    group.pass(leaderStickiness);
    expect(a.raft.transferLeadership("c")).toMatchObject({ refusal: { type: "learner-behind" } });
    group.heal();
    group.pass(heartbeatInterval);
    expect(a.raft.transferLeadership("c")).toEqual({ type: "started" });
    group.settle();
    expect(group.leader?.id).toBe("c");
  });

  test("trap 19: is rejected during a membership change, and before the leader commits in its term", () => {
    const a = new Replica("a");
    a.lead("b");
    expect(a.raft.transferLeadership("b")).toEqual({
      type: "refused",
      refusal: { type: "term-not-established" },
    });
    a.step(matched(["b", "a", 1], 1));
    a.raft.proposeMembership([{ type: "add-learner", replica: "d" }]);
    expect(a.raft.transferLeadership("b")).toEqual({
      type: "refused",
      refusal: { type: "change-in-progress" },
    });
  });

  test("trap 19: is ignored by a successor that has not persisted the leader's last entry", () => {
    const c = new Replica("c");
    c.raft.step(append(["a", "c", 1], at(0, 0), log(1, 1)));
    const batch = c.raft.takeReady();
    if (batch?.persist !== undefined) c.disk.write(batch.persist);
    c.raft.step(timeoutNow(["a", "c", 1], at(1, 2)));
    expect(c.status).toMatchObject({ role: "follower", term: 1 });
    c.raft.advance({ persisted: batch?.sequence ?? 0 });
    expect(c.step(timeoutNow(["a", "c", 1], at(1, 3)))).toEqual([]);
    expect(c.step(timeoutNow(["a", "c", 1], at(0, 2)))).toEqual([]);
    const sent = c.step(timeoutNow(["a", "c", 1], at(1, 2)));
    expect(only(sent, "vote-request")).toMatchObject([{ term: 2, transfer: true }, { transfer: true }]);
  });

  test("trap 19: is ignored by a successor whose snapshot is not durable yet", () => {
    const c = new Replica("c");
    const configuration = voters("a", "b", "c");
    const snapshot = { last: { ...at(1, 5), time: 0 }, configuration, handle: "image" };
    c.raft.step({ type: "snapshot-offer", from: "a", to: "c", term: 1, snapshot, round: 0 });
    c.raft.step(timeoutNow(["a", "c", 1], at(1, 5)));
    expect(c.status.role).toBe("follower");
    c.pump();
    expect(only(c.step(timeoutNow(["a", "c", 1], at(1, 5))), "vote-request")).toHaveLength(2);
  });

  test("is ignored if the sender isn't the leader or the recipient is a learner", () => {
    const c = new Replica("c", { entries: log(2) });
    c.step(heartbeat(["a", "c", 2]));
    c.step(timeoutNow(["b", "c", 2], at(2, 1)), timeoutNow(["a", "c", 1], at(2, 1)));
    expect(c.status).toMatchObject({ role: "follower", term: 2 });
    const l = new Replica("l", { entries: log(2), configuration: { ...voters("a"), learners: ["l"] } });
    expect(l.step(timeoutNow(["a", "l", 2], at(2, 1)))).toEqual([]);
    expect(l.status).toMatchObject({ role: "learner", term: 2 });
  });

  test("resends timeout-now to the successor in case it was lost", () => {
    const group = led();
    const a = group.get("a");
    a.raft.transferLeadership("c");
    expect(only(a.pump(), "timeout-now")).toHaveLength(1);
    expect(a.pump()).toEqual([]);
    expect(only(a.tick(heartbeatInterval), "timeout-now")).toHaveLength(1);
  });

  test("trap 20: is aborted after exactly leaderStickiness if the successor is unreachable", () => {
    const group = led();
    const a = group.get("a");
    group.pass(heartbeatInterval);
    const begun = group.now;
    a.raft.transferLeadership("c");
    group.isolate("c");
    group.settle();
    let last = begun;
    while (a.leading.successor !== undefined) {
      expect(a.raft.propose("x")).toMatchObject({ refusal: { type: "transferring" } });
      expect(a.raft.wakeAt).toBeLessThanOrEqual(begun + leaderStickiness);
      last = a.raft.wakeAt ?? 0;
      for (const replica of group.replicas.values()) group.deliver(replica.tick(last));
    }
    expect(last).toBe(begun + leaderStickiness);
    expect(a.raft.propose("x")).toMatchObject({ type: "appended" });
    group.settle();
    expect(a.status).toMatchObject({ role: "leader", term: 1, commit: 2 });
  });

  test("can fail without preventing the group from electing a leader", () => {
    const group = led();
    const a = group.get("a");
    a.raft.transferLeadership("c");
    // Drop c's vote requests. Its next campaign is a normal one, starting with a pre-vote.
    group.loses = ({ from }) => from === "c";
    group.settle();
    expect(group.get("c").status).toMatchObject({ role: "candidate", term: 2 });
    group.get("c").tick(TIMING.electionTimeout[1]);
    expect(group.get("c").status.role).toBe("pre-candidate");
    group.heal();
    group.pass(2 * TIMING.electionTimeout[1]);
    expect(group.leader?.status.term).toBeGreaterThanOrEqual(2);
    expect(group.leader?.raft.propose("x")).toMatchObject({ type: "appended" });
  });

  test("bypasses leader stickiness only for the successor's first campaign", () => {
    const c = new Replica("c", { entries: log(1) });
    c.step(timeoutNow(["a", "c", 1], at(1, 1)));
    c.tick(TIMING.electionTimeout[1]);
    const questions = c.wake();
    expect(c.status.role).toBe("pre-candidate");
    expect(only(questions, "pre-vote-request")).toHaveLength(2);
    const sent = c.step({ type: "pre-vote-response", from: "b", to: "c", term: 3, granted: true });
    expect(only(sent, "vote-request")).toMatchObject([{ term: 3, transfer: false }, { transfer: false }]);
    c.step(voteResponse(["b", "c", 3], true));
    expect(c.status.role).toBe("leader");
  });
});

test("the replica with the shortest election timeouts wins the election", () => {
  for (let seed = 1; seed <= 50; seed += 1) {
    const random = new Random(seed);
    const preferred = random.pick(["b", "c", "d", "e"]) ?? "b";
    const group = new Group(voters("a", "b", "c", "d", "e"), (id) => ({
      random: random.next,
      timing: { ...TIMING, electionTimeout: id === preferred ? [200, 300] : [400, 700] },
    }));
    group.elect("a");
    group.pass(500);
    group.isolate("a");
    group.pass(leaderStickiness + 300);
    expect(group.leader?.id).toBe(preferred);
  }
});
