/**
 * Tests membership changes: learners, promotions, removals, joint consensus and invalid requests. The
 * simulation covers changes under random faults.
 */
import { describe, expect, test } from "vitest";
import type { Configuration, MembershipChange, Outcome } from "../../src/raft/index.ts";
import { Group } from "./harness/group.ts";
import { append, at, heartbeatResponse, matched, only, vote, voteResponse } from "./harness/messages.ts";
import { command, LIMITS, log, Replica, TIMING, voters } from "./harness/replica.ts";

const { leaderStickiness, heartbeatInterval } = TIMING;

const addLearner = (replica: string): MembershipChange => ({ type: "add-learner", replica });
const promote = (replica: string): MembershipChange => ({ type: "promote", replica });
const remove = (replica: string): MembershipChange => ({ type: "remove", replica });

function refusal(outcome: Outcome): unknown {
  return outcome.type === "refused" ? outcome.refusal : outcome;
}

/** Creates a group in which the first voter is the leader and has committed an entry in its term. */
function led(...ids: readonly string[]): Group {
  const group = new Group(voters(...ids));
  group.elect(ids[0] ?? "");
  return group;
}

/** Proposes `changes` at the leader, and delivers the resulting messages. */
function change(group: Group, ...changes: readonly MembershipChange[]): void {
  const outcome = group.leader?.raft.proposeMembership(changes);
  if (outcome?.type !== "appended") throw new Error(`change ${JSON.stringify(outcome)}`);
  group.settle();
}

describe("a learner", () => {
  test("receives the log, and with it the configuration, as soon as it is added", () => {
    const group = led("a", "b", "c");
    const d = group.join("d");
    expect(d.status).toMatchObject({ role: "learner" });
    expect(d.raft.wakeAt).toBeUndefined();
    change(group, addLearner("d"));
    const configuration = { ...voters("a", "b", "c"), learners: ["d"] };
    for (const { status } of group.replicas.values()) {
      expect(status).toMatchObject({ configuration, commit: 2, lastLog: at(1, 2) });
    }
    expect(d.status.role).toBe("learner");
    expect(d.raft.wakeAt).toBeUndefined();
  });

  test("is promoted by a single entry, and can then become the leader", () => {
    const group = led("a", "b", "c");
    const d = group.join("d");
    change(group, addLearner("d"));
    change(group, promote("d"));
    expect(d.status).toMatchObject({ role: "follower", configuration: voters("a", "b", "c", "d") });
    group.isolate("a");
    group.pass(leaderStickiness);
    group.elect("d");
    expect(d.status).toMatchObject({ role: "leader", term: 2 });
  });

  test("trap 23: does not count toward the quorum that commits an entry", () => {
    const a = new Replica("a", { configuration: { ...voters("a", "b", "c"), learners: ["d"] } });
    a.lead("b");
    a.step(matched(["d", "a", 1], 1));
    expect(a.status.commit).toBe(0);
    a.step(matched(["b", "a", 1], 1));
    expect(a.status.commit).toBe(1);
  });

  test("trap 23: votes even if it has not yet learned of its own promotion", () => {
    // The leader crashes after replicating d's promotion only to b. To win the election, b now needs d's
    // vote, even though d still considers itself a learner.
    const group = led("a", "b");
    group.join("d");
    change(group, addLearner("d"));
    group.loses = ({ to, type }) => to === "d" && type === "append-request";
    change(group, promote("d"));
    expect(group.get("d").status).toMatchObject({ role: "learner" });
    expect(group.get("b").status).toMatchObject({ configuration: voters("a", "b", "d") });
    group.isolate("a");
    group.pass(leaderStickiness);
    group.elect("b");
    group.settle();
    expect(group.get("d").status).toMatchObject({ role: "follower", leader: "b", term: 2 });
  });

  test("trap 24: is not promoted until it has caught up", () => {
    const group = led("a", "b", "c");
    const a = group.get("a");
    expect(refusal(a.raft.proposeMembership([promote("d")]))).toMatchObject({ type: "invalid-change" });
    // The learner has been added, but has never responded.
    change(group, addLearner("d"));
    expect(refusal(a.raft.proposeMembership([promote("d")]))).toEqual({ type: "learner-behind", matched: 0 });
    // The learner starts, and receives all committed entries.
    const d = group.join("d");
    group.pass(2 * heartbeatInterval);
    expect(d.status.lastLog).toEqual(at(1, 2));
    // The learner stops responding while appends are in flight.
    group.isolate("d");
    a.raft.propose("x");
    group.settle();
    group.pass(leaderStickiness);
    expect(refusal(a.raft.proposeMembership([promote("d")]))).toEqual({ type: "learner-behind", matched: 2 });
    group.heal();
    group.pass(2 * heartbeatInterval);
    change(group, promote("d"));
    expect(a.status.configuration).toEqual(voters("a", "b", "c", "d"));
  });

  test("trap 24: is not promoted while it is missing committed entries because its in-flight window is full", () => {
    const a = new Replica(
      "a",
      { configuration: { ...voters("a", "b", "c"), learners: ["d"] } },
      { limits: { ...LIMITS, inFlightMessages: 2 } },
    );
    a.lead("b");
    a.step(matched(["b", "a", 1], 1), matched(["d", "a", 1], 1));
    for (const text of ["2", "3", "4"]) {
      a.propose(text);
      a.step(matched(["b", "a", 1], a.status.lastLog.index));
    }
    expect(a.status.commit).toBe(4);
    expect(refusal(a.raft.proposeMembership([promote("d")]))).toEqual({ type: "learner-behind", matched: 1 });
    a.step(matched(["d", "a", 1], 2));
    expect(a.raft.proposeMembership([promote("d")])).toMatchObject({ type: "appended" });
  });

  test("trap 24: is not promoted while it is far behind, even if mayLag allows it to lag", () => {
    const a = new Replica(
      "a",
      { configuration: { ...voters("a", "b", "c"), learners: ["d"] } },
      {
        limits: { ...LIMITS, messageBytes: 1, inFlightMessages: 2 },
        timing: { ...TIMING, commitNoticeAfter: 10 },
        mayLag: () => true,
      },
    );
    a.lead("b");
    a.step(matched(["b", "a", 1], 1), matched(["d", "a", 1], 1));
    for (let index = 2; index <= 50; index += 1) {
      a.propose("x");
      a.step(matched(["b", "a", 1], index));
    }
    a.tick(11);
    a.step(matched(["d", "a", 1], 3));
    expect(refusal(a.raft.proposeMembership([promote("d")]))).toEqual({ type: "learner-behind", matched: 3 });
  });
});

describe("a membership change is rejected", () => {
  test("by a follower, which reports who the leader is", () => {
    const group = led("a", "b", "c");
    expect(refusal(group.get("b").raft.proposeMembership([addLearner("d")]))).toEqual({
      type: "not-leader",
      leader: "a",
    });
  });

  test("trap 21: before the leader has committed an entry of its own term", () => {
    // Without this rule, one leader could add d while the next leader removes c, and the majorities of those
    // two configurations might not overlap.
    const first = new Replica("a", { configuration: { ...voters("a", "b", "c"), learners: ["d"] } });
    first.lead("b");
    expect(refusal(first.raft.proposeMembership([promote("d")]))).toEqual({ type: "term-not-established" });
    const added = {
      type: "configuration",
      ...at(1, 2),
      time: 0,
      configuration: voters("a", "b", "c", "d"),
    } as const;
    for (const entries of [log(1), [command(1, 1), added]]) {
      const second = new Replica("b", { entries, hardState: { term: 1, commit: 1 } });
      const { index } = second.status.lastLog;
      second.raft.campaign();
      second.pump();
      for (const from of ["c", "a"]) {
        second.step({ type: "pre-vote-response", from, to: "b", term: 2, granted: true });
      }
      for (const from of ["c", "a"]) second.step(voteResponse([from, "b", 2], true));
      expect(refusal(second.raft.proposeMembership([remove("c")]))).toEqual({ type: "term-not-established" });
      for (const from of ["c", "a"]) second.step(matched([from, "b", 2], index + 1));
      expect(second.raft.proposeMembership([remove("c")])).toMatchObject({ type: "appended" });
    }
  });

  test("trap 22: while the previous change is not committed", () => {
    const group = led("a", "b", "c");
    const a = group.get("a");
    expect(a.raft.proposeMembership([addLearner("d")])).toEqual({ type: "appended", position: at(1, 2) });
    expect(refusal(a.raft.proposeMembership([addLearner("e")]))).toEqual({ type: "change-in-progress" });
    group.settle();
    expect(a.raft.proposeMembership([addLearner("e")])).toMatchObject({ type: "appended" });
  });

  test("when the leader has not heard from a quorum", () => {
    const a = new Replica("a", {}, { checkQuorum: false });
    a.lead("b");
    a.step(matched(["b", "a", 1], 1));
    a.tick(leaderStickiness);
    expect(refusal(a.raft.proposeMembership([addLearner("d")]))).toEqual({ type: "no-quorum" });
  });

  test.each([
    ["the change is empty", []],
    ["the node to remove isn't a member", [remove("x")]],
    ["the node to promote isn't a learner", [promote("b")]],
    ["the node to add is already a member", [addLearner("b")]],
    ["a node is listed twice", [promote("l"), remove("l")]],
    ["no voter would be left", [remove("a"), remove("b"), remove("c")]],
    ["a replica has no name", [addLearner("")]],
  ])("when %s, with a reason", (_, changes) => {
    const a = new Replica("a", { configuration: { ...voters("a", "b", "c"), learners: ["l"] } });
    a.lead("b");
    a.step(matched(["b", "a", 1], 1));
    const before = a.status;
    expect(refusal(a.raft.proposeMembership(changes))).toMatchObject({
      type: "invalid-change",
      reason: expect.stringMatching(/./),
    });
    expect(a.status).toEqual(before);
  });
});

describe("removing a voter", () => {
  test("takes one entry, and shrinks the quorum immediately", () => {
    const group = led("a", "b", "c", "d");
    group.isolate("c", "d");
    const a = group.get("a");
    a.raft.proposeMembership([remove("d")]);
    group.settle();
    expect(a.status).toMatchObject({ configuration: voters("a", "b", "c"), commit: 2 });
    expect([...a.leading.progress.keys()]).toEqual(["b", "c"]);
  });

  test("makes the leader stop replicating to it and ignore its responses", () => {
    const group = led("a", "b", "c");
    const a = group.get("a");
    change(group, remove("c"));
    a.raft.propose("x");
    const sent = a.pump();
    expect(sent.map(({ to }) => to)).toEqual(["b"]);
    a.step(matched(["c", "a", 1], 3), heartbeatResponse(["c", "a", 1]));
    expect(a.status.commit).toBe(2);
    group.deliver(sent);
    expect(a.status.commit).toBe(3);
  });

  test("trap 26: a leader that removes itself no longer counts toward quorum, and steps down once the removal commits", () => {
    const group = led("a", "b", "c");
    const a = group.get("a");
    group.isolate("a");
    expect(a.raft.proposeMembership([remove("a")])).toMatchObject({ type: "appended" });
    const lost = [...a.pump(), ...a.propose("x")];
    // The quorum is now both b and c. The leader's own disk no longer counts, so one acknowledgment isn't
    // enough.
    a.step(matched(["b", "a", 1], 3));
    expect(a.status).toMatchObject({ role: "leader", commit: 1 });
    a.read("r");
    a.step(heartbeatResponse(["b", "a", 1], 1));
    expect(a.reads).toEqual([]);
    a.step(heartbeatResponse(["c", "a", 1], 1));
    expect(a.reads).toMatchObject([{ type: "granted" }]);
    group.heal();
    group.deliver(lost);
    expect(a.status).toMatchObject({ role: "learner", term: 1, commit: 2 });
    expect(a.raft.wakeAt).toBeUndefined();
    a.raft.campaign();
    expect(a.pump()).toEqual([]);
    group.pass(TIMING.electionTimeout[1] + heartbeatInterval);
    expect(["b", "c"]).toContain(group.leader?.id);
    // The old leader accepted x after proposing its own removal and never acknowledged it, but in this run
    // the new leader commits it.
    expect(group.leader?.status).toMatchObject({ configuration: voters("b", "c"), term: 2, commit: 4 });
  });
});

describe("changes that affect several voters", () => {
  function joint(group: Group): Extract<Configuration, { type: "joint" }> {
    const configuration = group.leader?.status.configuration;
    if (configuration?.type !== "joint") throw new Error(JSON.stringify(configuration));
    return configuration;
  }

  /**
   * Creates a group of a, b and c whose leader, a, has just proposed replacing b and c with the caught-up
   * learners d and e.
   */
  function expanding(): Group {
    const group = led("a", "b", "c");
    for (const id of ["d", "e"]) {
      group.join(id);
      change(group, addLearner(id));
    }
    const changes = [remove("b"), remove("c"), promote("d"), promote("e")];
    expect(group.get("a").raft.proposeMembership(changes)).toMatchObject({ type: "appended" });
    return group;
  }

  test("go through a joint configuration, which needs both majorities", () => {
    const group = expanding();
    expect(joint(group)).toEqual({
      type: "joint",
      from: { voters: ["a", "b", "c"], learners: ["d", "e"] },
      to: { voters: ["a", "d", "e"], learners: [] },
    });
    const a = group.get("a");
    a.pump();
    const { index } = a.status.lastLog;
    a.step(matched(["b", "a", 1], index), matched(["c", "a", 1], index));
    expect(a.status.commit).toBe(index - 1);
    a.step(matched(["d", "a", 1], index));
    expect(a.status.commit).toBe(index);
  });

  test("switch to a stable configuration once the joint configuration is committed", () => {
    const group = expanding();
    group.settle();
    for (const id of ["a", "d", "e"]) {
      expect(group.get(id).status).toMatchObject({ configuration: voters("a", "d", "e"), commit: 5 });
    }
    expect(group.get("a").disk.entries.at(-1)).toMatchObject({ type: "configuration", ...at(1, 5) });
  });

  test("trap 25: are completed by the next leader if the joint configuration is not committed yet", () => {
    const group = expanding();
    const a = group.get("a");
    // All replicas have the joint configuration. Only the leader can know that it is committed.
    const sent = a.pump();
    group.isolate("a");
    for (const message of sent) group.replicas.get(message.to)?.step(message);
    group.pass(leaderStickiness);
    const d = group.elect("d");
    expect(d.status.term).toBe(2);
    group.settle();
    const { status } = d;
    expect(status).toMatchObject({ role: "leader", configuration: voters("a", "d", "e") });
    expect(status.commit).toBe(status.lastLog.index);
    expect(group.get("e").status.configuration).toEqual(voters("a", "d", "e"));
  });

  test("trap 25: are completed by the next leader if the joint configuration is committed already", () => {
    const group = expanding();
    const a = group.get("a");
    // Drop the final stable configuration, so that only the old leader has it.
    const joined = a.status.lastLog.index;
    group.loses = (message) =>
      message.type === "append-request" && message.entries.some(({ index }) => index > joined);
    group.settle();
    expect(a.status).toMatchObject({ commit: joined, configuration: voters("a", "d", "e") });
    group.isolate("a");
    group.pass(leaderStickiness);
    group.elect("e");
    group.settle();
    expect(group.get("d").status).toMatchObject({ configuration: voters("a", "d", "e") });
    expect(group.get("e").status).toMatchObject({ role: "leader", configuration: voters("a", "d", "e") });
  });

  test("trap 21: are not completed by a new leader before an entry of its own term is committed", () => {
    const configuration: Configuration = {
      type: "joint",
      from: { voters: ["a", "b", "c"], learners: [] },
      to: { voters: ["b"], learners: [] },
    };
    const b = new Replica("b", {
      entries: [{ type: "configuration", ...at(1, 1), time: 0, configuration }],
      hardState: { term: 1, commit: 1 },
    });
    b.lead("c");
    b.step(matched(["c", "b", 2], 1));
    expect(b.status).toMatchObject({ commit: 1, lastLog: at(2, 2) });
    b.step(matched(["c", "b", 2], 2));
    expect(b.status).toMatchObject({ commit: 3, configuration: voters("b"), lastLog: at(2, 3) });
  });

  test("let a removed leader keep leading until the final configuration is committed", () => {
    const group = led("a", "b", "c");
    const a = group.get("a");
    a.raft.proposeMembership([remove("a"), remove("b")]);
    // For now, drop the appends that carry the final stable configuration.
    group.loses = (message) =>
      message.type === "append-request" && message.entries.some(({ index }) => index > 2);
    group.settle();
    expect(a.status).toMatchObject({ role: "leader", commit: 2, lastLog: at(1, 3) });
    group.heal();
    group.pass(2 * heartbeatInterval);
    expect(a.status).toMatchObject({ role: "learner", commit: 3, configuration: { voters: ["c"] } });
    group.pass(TIMING.electionTimeout[1] + heartbeatInterval);
    expect(group.leader?.id).toBe("c");
  });
});

describe("configurations", () => {
  test("trap 27: overwriting a configuration entry restores the replica's previous role and timers", () => {
    const b = new Replica("b", { configuration: voters("a", "b", "c") });
    const removal = {
      type: "configuration",
      ...at(1, 2),
      time: 0,
      configuration: voters("a", "c"),
    } as const;
    b.step(append(["a", "b", 1], at(0, 0), [command(1, 1), removal]));
    expect(b.status).toMatchObject({ role: "learner", configuration: voters("a", "c") });
    expect(b.raft.wakeAt).toBeUndefined();
    b.step(append(["c", "b", 2], at(1, 1), [command(2, 2)]));
    expect(b.status).toMatchObject({ role: "follower", configuration: voters("a", "b", "c") });
    expect(b.raft.wakeAt).toBeGreaterThanOrEqual(TIMING.electionTimeout[0]);
    b.wake();
    expect(b.status.role).toBe("pre-candidate");
  });

  test("a restart restores the latest configuration from the log, even if it is uncommitted", () => {
    const group = led("a", "b", "c");
    group.join("d");
    change(group, addLearner("d"));
    const a = group.get("a");
    a.raft.proposeMembership([promote("d")]);
    a.pump();
    a.restart();
    expect(a.status).toMatchObject({ configuration: voters("a", "b", "c", "d"), lastLog: at(1, 3) });
  });

  test("a configuration stored by the previous release still loads, and its obsolete fields are ignored", () => {
    const configuration = {
      type: "joint",
      from: { voters: ["a", "b", "c"], learners: [] },
      to: { voters: ["b"], learners: [] },
      leave: "automatic",
    } as const;
    const entry = { type: "configuration", ...at(1, 1), time: 0, configuration } as const;
    const hardState = { term: 1, commit: 0, rounds: 7 };
    const b = new Replica("b", { entries: [entry], hardState });
    b.lead("c");
    b.step(matched(["c", "b", 2], 2));
    expect(b.status).toMatchObject({ role: "leader", commit: 3, configuration: voters("b") });
    expect(b.disk.durable.hardState).not.toHaveProperty("rounds");
  });

  test("an uncommitted change is discarded if the next leader's log doesn't contain it", () => {
    const group = led("a", "b", "c");
    const a = group.get("a");
    group.isolate("a");
    a.raft.proposeMembership([remove("c")]);
    group.settle();
    group.pass(leaderStickiness + heartbeatInterval);
    group.elect("b");
    group.heal();
    group.pass(2 * heartbeatInterval);
    expect(a.status).toMatchObject({ role: "follower", leader: "b", configuration: voters("a", "b", "c") });
    change(group, remove("a"));
    expect(group.get("c").status.configuration).toEqual(voters("b", "c"));
  });

  test("a group can grow from one voter to two and shrink again", () => {
    const group = led("a");
    group.join("b");
    change(group, addLearner("b"));
    change(group, promote("b"));
    expect(group.get("b").status).toMatchObject({ configuration: voters("a", "b"), commit: 3 });
    change(group, remove("b"));
    expect(group.get("a").status).toMatchObject({ configuration: voters("a"), commit: 4 });
  });

  test("a replica can vote for a candidate that isn't in its configuration", () => {
    const a = new Replica("a", { entries: log(1) });
    expect(only(a.step(vote(["stranger", "a", 2], at(1, 1))), "vote-response")).toMatchObject([
      { granted: true },
    ]);
  });
});
