/**
 * Tests votes, pre-votes, leader stickiness and election timers, mostly on a single replica.
 * simulation.test.ts covers whole groups under faults.
 */
import { describe, expect, test } from "vitest";
import { seedCount } from "../support/seeds.ts";
import { Group } from "./harness/group.ts";
import {
  append,
  at,
  heartbeat,
  heartbeatResponse,
  matched,
  only,
  preVote,
  preVoteResponse,
  vote,
  voteResponse,
} from "./harness/messages.ts";
import { log, Replica, TIMING, voters } from "./harness/replica.ts";
import { Random } from "./simulation/random.ts";
import { ScriptedSimulation } from "./simulation/scripted.ts";

const HOUR = 3_600_000;

describe("votes", () => {
  test("trap 04: a replica votes for one candidate per term, and may vote differently in the next", () => {
    const a = new Replica("a");
    expect(only(a.step(vote(["b", "a", 1], at(0, 0))), "vote-response")).toMatchObject([{ granted: true }]);
    expect(only(a.step(vote(["c", "a", 1], at(0, 0))), "vote-response")).toMatchObject([{ granted: false }]);
    expect(only(a.step(vote(["b", "a", 1], at(0, 0))), "vote-response")).toMatchObject([{ granted: true }]);
    expect(only(a.step(vote(["c", "a", 2], at(0, 0))), "vote-response")).toMatchObject([
      { granted: true, term: 2 },
    ]);
    expect(a.disk.durable.hardState).toMatchObject({ term: 2, vote: "c" });
  });

  test("trap 04: a candidate or leader that steps down does not vote again in the same term", () => {
    const deposed = new Replica("a");
    deposed.lead("b");
    deposed.tick(TIMING.leaderStickiness);
    expect(deposed.status).toMatchObject({ role: "follower", term: 1 });
    const beaten = new Replica("a", {}, { preVote: false });
    beaten.wake();
    beaten.step(heartbeat(["b", "a", 1]));
    // Let the election timer expire, so that the replica forgets its leader.
    beaten.tick(beaten.now + TIMING.electionTimeout[1]);
    for (const a of [deposed, beaten]) {
      expect(a.status).toMatchObject({ term: a === beaten ? 2 : 1, vote: "a" });
      expect(a.step(vote(["c", "a", a.status.term], at(9, 9)))).toMatchObject([{ granted: false }]);
    }
  });

  test("a vote survives a restart", () => {
    const a = new Replica("a");
    a.step(vote(["b", "a", 1], at(0, 0)));
    a.restart();
    expect(only(a.step(vote(["c", "a", 1], at(0, 0))), "vote-response")).toMatchObject([{ granted: false }]);
  });

  test.each([
    ["shorter, same term", [1, 1], at(1, 1), false],
    ["equal", [1, 1], at(1, 2), true],
    ["longer, same term", [1], at(1, 2), true],
    ["longer, older term", [1, 2], at(1, 9), false],
    ["shorter, newer term", [1, 1, 1], at(2, 1), true],
  ] as const)(
    "trap 05: a vote is granted only if the candidate's log is at least as up to date (%s)",
    (_, terms, last, granted) => {
      const a = new Replica("a", { entries: log(...terms) });
      expect(only(a.step(preVote(["b", "a", 3], last)), "pre-vote-response")).toMatchObject([{ granted }]);
      expect(only(a.step(vote(["b", "a", 3], last)), "vote-response")).toMatchObject([{ granted, term: 3 }]);
    },
  );

  test("trap 23: a learner grants votes, but candidates don't count them", () => {
    const configuration = { ...voters("a", "b", "c"), learners: ["l"] };
    const learner = new Replica("l", { configuration });
    expect(learner.status.role).toBe("learner");
    expect(learner.raft.wakeAt).toBeUndefined();
    learner.raft.campaign();
    expect(learner.pump()).toEqual([]);
    expect(only(learner.step(vote(["b", "l", 1], at(0, 0))), "vote-response")).toMatchObject([
      { granted: true },
    ]);

    const a = new Replica("a", { configuration }, { preVote: false });
    expect(a.wake().map(({ to }) => to)).toEqual(["b", "c"]);
    a.step(voteResponse(["l", "a", 1], true));
    expect(a.status.role).toBe("candidate");
    a.step(voteResponse(["b", "a", 1], true));
    a.step(matched(["l", "a", 1], 1));
    expect(a.status).toMatchObject({ role: "leader", commit: 0 });
  });

  test("a replica without a configuration neither votes nor campaigns until it receives one", () => {
    const a = new Replica("a", { configuration: undefined });
    expect(a.raft.wakeAt).toBeUndefined();
    expect(only(a.step(vote(["b", "a", 1], at(0, 0))), "vote-response")).toMatchObject([{ granted: false }]);
    expect(only(a.step(preVote(["b", "a", 2], at(0, 0))), "pre-vote-response")).toMatchObject([
      { granted: false },
    ]);
    const configuration = voters("a", "b");
    a.step(append(["b", "a", 1], at(0, 0), [{ type: "configuration", ...at(1, 1), time: 0, configuration }]));
    expect(a.status).toMatchObject({ role: "follower", configuration });
    expect(a.raft.wakeAt).toBeGreaterThanOrEqual(TIMING.electionTimeout[0]);
  });

  test("a candidate counts each voter once, and ignores votes from non-members", () => {
    const a = new Replica("a", { configuration: voters("a", "b", "c", "d", "e") }, { preVote: false });
    a.wake();
    const responses = [
      ["b", true],
      ["b", true],
      ["x", true],
      ["c", false],
      ["d", false],
    ] as const;
    for (const [from, granted] of responses) a.step(voteResponse([from, "a", 1], granted));
    expect(a.status).toMatchObject({ role: "candidate" });
    a.step(voteResponse(["e", "a", 1], true));
    expect(a.status.role).toBe("leader");
  });

  test("a late rejection does not revoke a granted vote", () => {
    const a = new Replica("a", { configuration: voters("a", "b", "c", "d", "e") }, { preVote: false });
    a.wake();
    a.step(
      voteResponse(["b", "a", 1], true),
      voteResponse(["b", "a", 1], false),
      voteResponse(["c", "a", 1], true),
    );
    expect(a.status.role).toBe("leader");
  });

  test("votes from an earlier term are not counted", () => {
    const a = new Replica("a", {}, { preVote: false });
    a.wake();
    a.wake();
    expect(a.status.term).toBe(2);
    a.step(voteResponse(["b", "a", 1], true));
    expect(a.status.role).toBe("candidate");
  });

  test("a candidate follows a leader of the same term, and a leader steps down when it sees a newer term", () => {
    const a = new Replica("a", {}, { preVote: false });
    a.wake();
    a.step(heartbeat(["b", "a", 1]));
    expect(a.status).toMatchObject({ role: "follower", leader: "b", term: 1 });
    a.lead("c");
    a.step(heartbeatResponse(["c", "a", 9]));
    expect(a.status).toMatchObject({ role: "follower", term: 9 });
    expect(a.status.leader).toBeUndefined();
  });

  test("messages from a second leader of the same term are dropped", () => {
    const a = new Replica("a");
    a.step(append(["b", "a", 1], at(0, 0), log(1)));
    expect(a.step(append(["c", "a", 1], at(0, 0), log(1, 1)))).toEqual([]);
    expect(a.status).toMatchObject({ leader: "b", lastLog: at(1, 1) });
    const leader = new Replica("b");
    leader.lead("a");
    expect(leader.step(heartbeat(["c", "b", 1]))).toEqual([]);
    expect(leader.status.role).toBe("leader");
  });
});

describe("timers", () => {
  test("trap 10: a follower that receives heartbeats does not campaign", () => {
    const a = new Replica("a");
    for (let now = 0; now < 2_000; now += 100) {
      a.tick(now);
      a.step(heartbeat(["b", "a", 1]));
      expect(a.raft.wakeAt).toBeGreaterThanOrEqual(now + TIMING.electionTimeout[0]);
    }
    expect(a.status).toMatchObject({ role: "follower", leader: "b" });
  });

  test("trap 10: pre-votes, rejected vote requests and stale leaders do not reset the election timer", () => {
    const a = new Replica("a", { entries: log(2) }, { random: () => 0.5 });
    const due = a.raft.wakeAt ?? 0;
    a.tick(100);
    a.step(
      preVote(["b", "a", 3], at(2, 1)),
      vote(["b", "a", 3], at(1, 5)),
      heartbeat(["c", "a", 1]),
      append(["c", "a", 1], at(0, 0)),
    );
    expect(a.raft.wakeAt).toBe(due);
    // Granting a vote does reset the timer. Election backoff doubles the timeout, because this is the second
    // term in a row without a leader.
    a.step(vote(["b", "a", 4], at(2, 1)));
    expect(a.raft.wakeAt).toBe(100 + 2 * due);
  });

  test("trap 15: leader stickiness expires even if the replica receives no ticks for an hour", () => {
    const a = new Replica("a");
    a.step(heartbeat(["b", "a", 1]));
    expect(only(a.step(preVote(["c", "a", 2], at(0, 0))), "pre-vote-response")).toMatchObject([
      { granted: false },
    ]);
    // Advance the clock without processing a batch, so that the request arrives before the replica campaigns.
    a.raft.tick(HOUR);
    const sent = a.step(preVote(["c", "a", 2], at(0, 0)));
    expect(only(sent, "pre-vote-response")).toMatchObject([{ granted: true }]);
  });

  test("trap 42: election timeouts are randomized each time, so replicas rarely time out together", () => {
    const random = new Random(44);
    let together = 0;
    for (let round = 0; round < 500; round += 1) {
      const [b, c] = ["b", "c"].map((id) => {
        const replica = new Replica(id, {}, { random: random.next });
        replica.step(heartbeat(["a", id, 1]));
        return replica.raft.wakeAt ?? 0;
      });
      if (Math.abs((b ?? 0) - (c ?? 0)) < 10) together += 1;
    }
    expect(together).toBeLessThan(75);

    const a = new Replica("a", {}, { random: random.next });
    const waits = Array.from({ length: 50 }, () => {
      a.wake();
      return (a.raft.wakeAt ?? 0) - a.now;
    });
    expect(new Set(waits).size).toBeGreaterThan(25);
    for (const wait of waits) {
      expect(Number.isInteger(wait)).toBe(true);
      expect(wait).toBeGreaterThanOrEqual(TIMING.electionTimeout[0]);
      expect(wait).toBeLessThan(TIMING.electionTimeout[1]);
    }
  });

  test("trap 42: a replica picks a new random timeout after an election without a winner", () => {
    for (const preVote of [true, false]) {
      const chances = [0.1, 0.6, 0.3, 0.9, 0.2, 0.7];
      const drawn = [...chances];
      const a = new Replica("a", {}, { preVote, random: () => drawn.shift() ?? 0 });
      for (const [nth, chance] of chances.entries()) {
        const backoff = preVote ? 1 : ([1, 1, 2, 4][nth] ?? 8);
        expect(a.raft.wakeAt).toBe(a.now + backoff * (TIMING.electionTimeout[0] + 200 * chance));
        a.wake();
      }
    }
  });

  test("the election backoff resets once there is a leader", () => {
    const a = new Replica("a", {}, { preVote: false, random: () => 0 });
    for (let term = 1; term <= 10; term++) a.wake();
    expect(a.raft.wakeAt).toBe(a.now + 1_600);
    a.step(heartbeat(["b", "a", 10]));
    expect(a.raft.wakeAt).toBe(a.now + 200);
  });

  test("extendTimeouts extends the running election, stickiness and step-down timers", () => {
    const [a, b] = [new Replica("a"), new Replica("b", {}, { random: () => 0 })];
    a.lead("b");
    b.step(heartbeat(["a", "b", 1]));
    for (const replica of [a, b]) {
      replica.raft.extendTimeouts(1_000);
      replica.tick(1_199);
    }
    expect([a.status.role, b.status.role]).toEqual(["leader", "follower"]);
    expect(b.step(preVote(["c", "b", 2], at(9, 9)))).toMatchObject([{ granted: false }]);
    for (const replica of [a, b]) replica.tick(1_200);
    expect([a.status.role, b.status.role]).toEqual(["follower", "pre-candidate"]);
  });

  test("a tick at wakeAt always moves wakeAt forward, even with fractional milliseconds", () => {
    const random = new Random(3);
    for (let round = 0; round < 300; round += 1) {
      // Start at a fractional time just below a power of two, where adding a timeout can round off the last
      // bit.
      const now = 2 ** 12 - (random.next() * 1_000) / 3;
      const a = new Replica("a", {}, { now, random: random.next });
      a.lead("b");
      for (let wake = 0; wake < 12; wake += 1) {
        const due = a.raft.wakeAt ?? 0;
        a.wake();
        expect(a.raft.wakeAt).toBeGreaterThan(due);
        if (wake < 3) a.step(heartbeatResponse(["b", "a", 1]));
      }
    }
  });

  test("a tick with an earlier time does not move Raft's clock backward", () => {
    const a = new Replica("a");
    a.tick(150);
    a.tick(10);
    a.step(heartbeat(["b", "a", 1]));
    expect(a.raft.wakeAt).toBeGreaterThanOrEqual(150 + TIMING.electionTimeout[0]);
  });

  test("a leader steps down exactly leaderStickiness after it last heard from a quorum", () => {
    const a = new Replica("a");
    a.tick(1_000);
    a.lead("b");
    a.tick(1_030);
    a.step(heartbeatResponse(["c", "a", 1]));
    let due = 0;
    while (a.status.role === "leader") {
      due = a.raft.wakeAt ?? 0;
      a.tick(due - 1);
      expect(a.status.role).toBe("leader");
      a.tick(due);
    }
    expect(due).toBe(1_030 + TIMING.leaderStickiness);
    expect(a.status).toMatchObject({ role: "follower", term: 1 });
  });

  test("without checkQuorum, a leader that lost its quorum keeps its role but rejects requests", () => {
    const a = new Replica("a", {}, { checkQuorum: false });
    a.lead("b");
    a.tick(TIMING.leaderStickiness);
    expect(a.status.role).toBe("leader");
    expect(a.raft.propose("x")).toEqual({ type: "refused", refusal: { type: "no-quorum" } });
    expect(a.raft.readIndex("r")).toEqual({ type: "refused", refusal: { type: "no-quorum" } });
    a.step(heartbeatResponse(["c", "a", 1]));
    expect(a.raft.propose("x")).toMatchObject({ type: "appended" });
  });

  test("trap 44: campaign has no effect on a leader", () => {
    const a = new Replica("a");
    a.lead("b");
    a.pump();
    const before = a.status;
    a.raft.campaign();
    expect(a.pump()).toEqual([]);
    expect(a.status).toEqual(before);
  });
});

describe("pre-votes", () => {
  test("trap 11: a pre-vote request does not change the hard state, role, leader or wakeAt", () => {
    const a = new Replica(
      "a",
      { entries: log(1), hardState: { term: 1, vote: "b", commit: 0 } },
      { random: () => 0.5 },
    );
    a.step(heartbeat(["b", "a", 1]));
    const { status } = a;
    const { wakeAt } = a.raft;
    const writes = a.batches.filter(({ persist }) => persist !== undefined).length;
    for (const term of [1, 2, 7]) a.step(preVote(["c", "a", term], at(1, 1)));
    a.tick(TIMING.leaderStickiness);
    expect(only(a.step(preVote(["c", "a", 7], at(1, 1))), "pre-vote-response")).toMatchObject([
      { granted: true, term: 7 },
    ]);
    expect(a.status).toEqual(status);
    expect(a.raft.wakeAt).toBe(wakeAt);
    expect(a.batches.filter(({ persist }) => persist !== undefined)).toHaveLength(writes);
  });

  test("a pre-candidate keeps its term and vote until a quorum grants its pre-vote", () => {
    const a = new Replica("a");
    expect(only(a.wake(), "pre-vote-request")).toMatchObject([{ term: 1 }, { term: 1 }]);
    expect(a.status).toMatchObject({ role: "pre-candidate", term: 0 });
    expect(a.disk.durable.hardState.term).toBe(0);
    a.step(preVoteResponse(["b", "a", 1], true));
    expect(a.status).toMatchObject({ role: "candidate", term: 1, vote: "a" });
  });

  test("a replica that was partitioned does not depose a healthy leader when it returns", () => {
    const group = new ScriptedSimulation(7, { timing: TIMING });
    const { leader } = group;
    const cutOff = group.hosts.filter((host) => host !== leader).slice(0, 1);
    group.network.isolate(cutOff, "both");
    group.pass(5_000);
    group.network.heal();
    group.pass(2_000);
    expect(group.leader.id).toBe(leader.id);
    expect(group.environment.figures.elections).toBe(1);
    expect(cutOff[0]?.status).toMatchObject({ role: "follower", leader: leader.id });
  });

  test("trap 12: two replicas in different terms can elect a leader", () => {
    const hosts = { b: 1, c: 4 };
    const [b, c] = Object.entries(hosts).map(
      ([id, term]) => new Replica(id, { hardState: { term, commit: 0 } }, { random: new Random(term).next }),
    );
    if (b === undefined || c === undefined) throw new Error();
    for (let round = 0; round < 20 && b.status.role !== "leader" && c.status.role !== "leader"; round += 1) {
      const first = (b.raft.wakeAt ?? 0) <= (c.raft.wakeAt ?? 0) ? b : c;
      c.raft.tick(first.raft.wakeAt ?? 0);
      let messages = [...first.wake(), ...b.pump(), ...c.pump()];
      while (messages.length > 0) {
        messages = messages.flatMap((message) =>
          message.to === "b" ? b.step(message) : message.to === "c" ? c.step(message) : [],
        );
      }
    }
    expect([b.status.role, c.status.role].sort()).toEqual(["follower", "leader"]);
    expect(b.status.term).toBe(c.status.term);
  });

  test("trap 12: a pre-vote rejection carries the voter's newer term", () => {
    const stale = new Replica("a", { hardState: { term: 1, commit: 0 } });
    const ahead = new Replica("b", { hardState: { term: 4, vote: "c", commit: 0 } });
    stale.step(...ahead.step(...stale.wake()));
    expect(stale.status).toMatchObject({ role: "follower", term: 4 });
  });

  test("trap 13: leader stickiness does not make two pre-candidates reject each other", () => {
    const b = new Replica("b");
    const c = new Replica("c");
    for (const replica of [b, c]) replica.step(heartbeat(["a", replica.id, 1]));
    // Both replicas campaign before leaderStickiness expires. If they still acted as followers, each would
    // reject the other's pre-vote request.
    b.raft.campaign();
    c.raft.campaign();
    const questions = [...b.pump(), ...c.pump()];
    const responses = questions.flatMap((question) => (question.to === "b" ? b : c).step(question));
    expect(only(responses, "pre-vote-response").filter(({ granted }) => granted)).toHaveLength(2);
  });

  test("when two replicas campaign simultaneously, one of them wins", () => {
    const group = new Group(voters("a", "b", "c"));
    group.elect("a");
    group.isolate("a");
    const [b, c] = [group.get("b"), group.get("c")];
    for (const replica of [b, c]) replica.raft.campaign();
    group.deliver([...c.pump(), ...b.pump()]);
    expect(b.status).toMatchObject({ role: "leader", term: 2 });
    expect(c.status).toMatchObject({ role: "follower", leader: "b", term: 2 });
  });

  test("a replica delays its own campaign by one heartbeat interval after granting a pre-vote", () => {
    const b = new Replica("b");
    const due = b.raft.wakeAt ?? 0;
    b.tick(due - 1);
    b.step(preVote(["c", "b", 1], at(0, 0)));
    expect(b.tick(due)).toEqual([]);
    expect(b.raft.wakeAt).toBe(due - 1 + TIMING.heartbeatInterval);
  });

  test("votes are not split: the first election after a crash has a winner", () => {
    for (let seed = 1; seed <= seedCount(200); seed += 1) {
      const group = new ScriptedSimulation(seed, { timing: TIMING });
      group.pass(seed % TIMING.heartbeatInterval);
      const term = group.leader.status?.term ?? 0;
      group.leader.crash();
      group.expectWithin(2_000, "a new leader", () => group.hosts.some(({ leads }) => leads));
      expect(group.leader.status?.term, `seed ${seed}`).toBe(term + 1);
    }
  });

  test("a rejected pre-candidate retries once the voter has also lost its leader", () => {
    const group = new Group(voters("a", "b", "c"));
    const a = group.elect("a");
    const [b, c] = [group.get("b"), group.get("c")];
    group.loses = ({ to }) => to === "c";
    group.deliver(a.propose("x"));
    group.isolate("a");
    b.raft.reportLeaderGone(1);
    group.deliver(b.pump());
    expect(b.status.role).toBe("pre-candidate");
    c.raft.reportLeaderGone(1);
    group.deliver(c.pump());
    expect(b.status).toMatchObject({ role: "leader", term: 2 });
  });

  test("trap 13: with preVote off, a candidate forgets its old leader and can vote for a rival in a newer term", () => {
    const b = new Replica("b", {}, { preVote: false });
    b.step(heartbeat(["a", "b", 1]));
    b.raft.campaign();
    b.pump();
    expect(b.status).toMatchObject({ role: "candidate", term: 2 });
    expect(b.status.leader).toBeUndefined();
    expect(only(b.step(vote(["c", "b", 3], at(0, 0))), "vote-response")).toMatchObject([{ granted: true }]);
  });

  test("a pre-vote for the voter's current term is granted unless it has voted for another candidate", () => {
    const a = new Replica("a", { hardState: { term: 2, commit: 0 } });
    expect(a.step(preVote(["b", "a", 2], at(0, 0)))).toMatchObject([{ granted: true, term: 2 }]);
    expect(a.step(preVote(["b", "a", 1], at(0, 0)))).toMatchObject([{ granted: false, term: 2 }]);
    a.step(vote(["c", "a", 2], at(0, 0)));
    expect(a.step(preVote(["b", "a", 2], at(0, 0)))).toMatchObject([{ granted: false, term: 2 }]);
    expect(a.step(preVote(["c", "a", 2], at(0, 0)))).toMatchObject([{ granted: true, term: 2 }]);
  });

  test("trap 45: late pre-vote grants do not start a second campaign", () => {
    const a = new Replica("a", { configuration: voters("a", "b", "c", "d", "e") });
    a.wake();
    a.wake();
    a.step(preVoteResponse(["b", "a", 1], true), preVoteResponse(["c", "a", 1], true));
    expect(a.status).toMatchObject({ role: "candidate", term: 1 });
    a.step(preVoteResponse(["d", "a", 1], true));
    expect(a.status).toMatchObject({ role: "candidate", term: 1 });
    a.step(preVoteResponse(["d", "a", 2], true), preVoteResponse(["e", "a", 2], true));
    expect(a.status).toMatchObject({ role: "candidate", term: 1 });
    a.step(voteResponse(["b", "a", 1], true), voteResponse(["c", "a", 1], true));
    a.step(preVoteResponse(["d", "a", 1], true), preVoteResponse(["e", "a", 2], true));
    expect(a.status).toMatchObject({ role: "leader", term: 1 });
    a.tick(a.now + TIMING.leaderStickiness);
    a.wake();
    a.step(preVoteResponse(["d", "a", 1], true), preVoteResponse(["e", "a", 1], true));
    expect(a.status).toMatchObject({ role: "pre-candidate", term: 1 });
  });
});

describe("leader stickiness", () => {
  test("a follower ignores vote requests if it has recently heard from its leader", () => {
    const a = new Replica("a");
    a.step(heartbeat(["b", "a", 1]));
    a.tick(TIMING.leaderStickiness - 1);
    expect(a.step(vote(["c", "a", 5], at(9, 9)))).toEqual([]);
    expect(a.status).toMatchObject({ term: 1, leader: "b" });
    a.tick(TIMING.leaderStickiness);
    expect(only(a.step(vote(["c", "a", 5], at(9, 9))), "vote-response")).toMatchObject([{ granted: true }]);
  });

  test("trap 14: a vote request from a leadership transfer bypasses leader stickiness", () => {
    const a = new Replica("a");
    a.step(heartbeat(["b", "a", 1]));
    expect(only(a.step(vote(["c", "a", 2], at(0, 0), true)), "vote-response")).toMatchObject([
      { granted: true, term: 2 },
    ]);
  });

  test("trap 14: a leader steps down when a follower replies with a newer term, so that the follower can rejoin", () => {
    const stuck = new Replica("a", { hardState: { term: 7, commit: 0 } });
    const leader = new Replica("b");
    const [hello] = only(leader.lead("c"), "append-request").filter(({ to }) => to === "a");
    if (hello === undefined) throw new Error();
    const responses = stuck.step(hello, heartbeat(["b", "a", 1]));
    expect(responses).toMatchObject([{ term: 7 }, { term: 7 }]);
    leader.step(...responses);
    expect(leader.status).toMatchObject({ role: "follower", term: 7 });
  });

  test("a restarted leader is reelected immediately", () => {
    const group = new Group(voters("a", "b", "c"));
    const a = group.elect("a");
    a.restart();
    group.elect("a");
    expect(a.status.term).toBe(2);
    const voter = new Replica("b", {}, { preVote: false });
    voter.step(heartbeat(["a", "b", 1]));
    expect(voter.step(vote(["c", "b", 2], at(0, 0)))).toEqual([]);
    expect(voter.step(vote(["a", "b", 2], at(0, 0)))).toMatchObject([{ granted: true, term: 2 }]);
  });

  test("a leader is replaced as soon as a quorum knows that it is gone, but no sooner", () => {
    const group = new Group(voters("a", "b", "c"));
    const a = group.elect("a");
    const [b, c] = [group.get("b"), group.get("c")];
    b.raft.reportLeaderGone(1);
    group.deliver(b.pump());
    expect(b.status).toMatchObject({ role: "pre-candidate", term: 1 });
    expect(a.status).toMatchObject({ role: "leader", term: 1 });
    group.isolate("a");
    c.raft.reportLeaderGone(1);
    group.deliver(c.pump());
    expect(group.leader?.status).toMatchObject({ id: "c", term: 2 });
  });

  test("reportLeaderGone has no effect on a leader, for a different term, or in an idle group", () => {
    const leader = new Replica("a");
    leader.lead("b");
    const follower = new Replica("a");
    follower.step(heartbeat(["b", "a", 2]));
    const idle = new Replica(
      "a",
      { hardState: { term: 1, leader: "b", commit: 0 } },
      { startQuiesced: true },
    );
    for (const replica of [leader, follower, idle]) {
      const before = replica.status;
      replica.raft.reportLeaderGone(1);
      expect(replica.pump()).toEqual([]);
      expect(replica.status).toEqual(before);
    }
  });

  test("trap 18: a leader that was suspended steps down before it accepts a request", () => {
    const a = new Replica("a");
    a.lead("b");
    a.step(matched(["b", "a", 1], 1));
    a.raft.tick(2 * TIMING.leaderStickiness);
    expect(a.raft.readIndex("r")).toEqual({ type: "refused", refusal: { type: "not-leader" } });
  });
});
