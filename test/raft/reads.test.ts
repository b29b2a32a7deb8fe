/** Tests linearizable reads: which responses confirm a read, and which messages the leader sends for one. */
import { describe, expect, test } from "vitest";
import { append, at, heartbeatResponse, matched, only, voteResponse } from "./harness/messages.ts";
import { log, Replica, TIMING, voters } from "./harness/replica.ts";

function establishedLeader(overrides = {}): Replica {
  const a = new Replica("a", {}, overrides);
  a.lead("b");
  a.step(matched(["b", "a", 1], 1), matched(["c", "a", 1], 1));
  return a;
}

describe("a read", () => {
  test("is granted once a quorum acknowledges a heartbeat round that started after the read arrived", () => {
    const a = establishedLeader();
    const sent = a.read("r");
    expect(only(sent, "heartbeat")).toMatchObject([
      { to: "b", round: 1, commit: 1 },
      { to: "c", round: 1, commit: 1 },
    ]);
    expect(a.reads).toEqual([]);
    a.step(heartbeatResponse(["b", "a", 1], 0));
    expect(a.reads).toEqual([]);
    a.step(heartbeatResponse(["b", "a", 1], 1));
    expect(a.reads).toEqual([{ type: "granted", id: "r", index: 1 }]);
    a.step(heartbeatResponse(["c", "a", 1], 1));
    expect(a.reads).toHaveLength(1);
  });

  test("shares one confirmation round with other reads in the same event", () => {
    const a = establishedLeader();
    for (const id of ["r1", "r2", "r3"]) a.raft.readIndex(id);
    expect(a.pump()).toHaveLength(2);
    a.step(heartbeatResponse(["c", "a", 1], 1));
    expect(a.reads.map(({ id }) => id)).toEqual(["r1", "r2", "r3"]);
  });

  test("waits for the next confirmation round if one is already in progress", () => {
    const a = establishedLeader();
    a.read("r1");
    expect(a.read("r2")).toEqual([]);
    expect(a.read("r3")).toEqual([]);
    const sent = a.step(heartbeatResponse(["b", "a", 1], 1));
    expect(a.reads.map(({ id }) => id)).toEqual(["r1"]);
    expect([...sent, ...a.pump()]).toMatchObject([{ round: 2 }, { round: 2 }]);
    a.step(heartbeatResponse(["c", "a", 1], 1));
    expect(a.reads).toHaveLength(1);
    a.step(heartbeatResponse(["c", "a", 1], 2));
    expect(a.reads.map(({ id }) => id)).toEqual(["r1", "r2", "r3"]);
  });

  test("piggybacks on an append that is about to be sent", () => {
    const a = establishedLeader();
    a.raft.propose("x");
    a.raft.readIndex("r");
    const sent = a.pump();
    expect(only(sent, "append-request")).toMatchObject([{ round: 1 }, { round: 1 }]);
    expect(sent).toHaveLength(2);
    a.step(matched(["b", "a", 1], 2, 1));
    expect(a.reads).toEqual([{ type: "granted", id: "r", index: 1 }]);
  });

  test("is confirmed by a later heartbeat if the messages of its round were lost", () => {
    const a = establishedLeader();
    a.read("r");
    const again = a.tick(TIMING.heartbeatInterval);
    expect(only(again, "heartbeat")).toMatchObject([{ round: 1 }, { round: 1 }]);
    a.step(heartbeatResponse(["c", "a", 1], 1));
    expect(a.reads).toMatchObject([{ type: "granted", id: "r" }]);
  });

  test("needs no confirmation round if the requesting follower and the leader form a quorum in the same term", () => {
    const a = establishedLeader();
    expect(a.read("r", { replica: "c", term: 1, commit: 1 })).toEqual([]);
    expect(a.reads).toEqual([{ type: "granted", id: "r", index: 1 }]);
    expect(only(a.read("s", { replica: "c", term: 0, commit: 1 }), "heartbeat")).toHaveLength(2);
    expect(a.reads).toHaveLength(1);
    expect(a.raft.readIndex("t", { replica: "a stranger", term: 1, commit: 1 })).toEqual({ type: "started" });
    a.pump();
    expect(a.reads).toHaveLength(1);
  });

  test("still needs a confirmation round for a follower if there are five voters or the leader hasn't committed in its term", () => {
    const five = new Replica("a", { configuration: voters("a", "b", "c", "d", "e") }, { preVote: false });
    five.raft.campaign();
    five.pump();
    five.step(voteResponse(["b", "a", 1], true), voteResponse(["c", "a", 1], true));
    five.step(matched(["b", "a", 1], 1), matched(["c", "a", 1], 1));
    expect(five.status.commit).toBe(1);
    five.read("r", { replica: "c", term: 1, commit: 1 });
    expect(five.reads).toEqual([]);

    const a = new Replica("a");
    a.lead("b");
    a.read("r", { replica: "c", term: 1, commit: 1 });
    expect(a.reads).toEqual([]);
  });

  test("makes the leader send the commit index to the requesting follower without waiting for commitNoticeAfter", () => {
    const a = establishedLeader({ timing: { ...TIMING, commitNoticeAfter: 20 } });
    a.propose("x");
    a.step(matched(["b", "a", 1], 2), matched(["c", "a", 1], 2));
    expect(a.read("r", { replica: "c", term: 1, commit: 1 })).toMatchObject([
      { type: "heartbeat", to: "c", commit: 2 },
    ]);
    expect(a.reads).toEqual([{ type: "granted", id: "r", index: 2 }]);
  });

  test("makes the leader resend the commit index if the requesting follower has lost it", () => {
    const a = establishedLeader({ timing: { ...TIMING, commitNoticeAfter: 20 } });
    a.propose("x");
    a.step(matched(["b", "a", 1], 2), matched(["c", "a", 1], 2));
    a.tick(21);
    expect(a.read("r", { replica: "c", term: 1, commit: 2 })).toEqual([]);
    expect(a.read("s", { replica: "c", term: 1, commit: 1 })).toMatchObject([{ to: "c", commit: 2 }]);
  });

  test("trap 16: is not granted before the leader has committed an entry of its own term", () => {
    const a = new Replica("a", { entries: log(1, 1), hardState: { term: 1, commit: 0 } });
    a.lead("b");
    // The previous leader may have committed entry 2 and answered the client. This leader does not know yet.
    expect(a.status.commit).toBe(0);
    a.read("r");
    a.step(heartbeatResponse(["b", "a", 2], 1), heartbeatResponse(["c", "a", 2], 1));
    expect(a.reads).toEqual([]);
    a.step(matched(["b", "a", 2], 3));
    expect(a.reads).toEqual([{ type: "granted", id: "r", index: 3 }]);
  });

  test("trap 17: is not confirmed by late responses to an earlier read, even one with the same id", () => {
    const isolated = new Replica("a", {}, { checkQuorum: false });
    isolated.lead("b");
    isolated.step(matched(["b", "a", 1], 1));
    isolated.read("r");
    const late = [heartbeatResponse(["b", "a", 1], 1), heartbeatResponse(["c", "a", 1], 1)];
    isolated.step(...late);
    expect(isolated.reads).toHaveLength(1);

    // Meanwhile, c is elected and commits an entry without the isolated leader noticing. Then the client
    // reads again.
    const other = new Replica("c");
    other.step(append(["a", "c", 1], at(0, 0), [{ type: "barrier", ...at(1, 1), time: 0 }]));
    other.tick(TIMING.electionTimeout[1]);
    other.lead("b");
    other.propose("newer");
    other.step(matched(["b", "c", 2], 3));
    expect(other.status.commit).toBe(3);

    isolated.read("r");
    isolated.step(...late, matched(["b", "a", 1], 1, 1), ...late);
    expect(isolated.reads).toHaveLength(1);
    isolated.step(heartbeatResponse(["b", "a", 2], 2));
    expect(isolated.reads.at(-1)).toEqual({ type: "aborted", id: "r", refusal: { type: "not-leader" } });
  });

  test("trap 17: is not confirmed by a round that this leader has not begun", () => {
    const a = establishedLeader();
    a.step(heartbeatResponse(["b", "a", 1], 5));
    a.read("r");
    expect(a.reads).toEqual([]);
  });

  test("is aborted when the leader steps down, with a hint about the new leader", () => {
    const a = establishedLeader();
    a.read("open");
    a.read("waiting");
    a.step(append(["b", "a", 2], at(1, 1)));
    const refusal = { type: "not-leader", leader: "b" };
    expect(a.reads).toEqual([
      { type: "aborted", id: "open", refusal },
      { type: "aborted", id: "waiting", refusal },
    ]);
    expect(a.raft.readIndex("r")).toEqual({ type: "refused", refusal });
  });

  test("is not confirmed by learners", () => {
    const configuration = { ...voters("a", "b", "c"), learners: ["l"] };
    const a = new Replica("a", { configuration });
    a.lead("b");
    a.step(matched(["b", "a", 1], 1), matched(["l", "a", 1], 1));
    expect(a.read("r").map(({ to }) => to)).toEqual(["b", "c"]);
    a.step(heartbeatResponse(["l", "a", 1], 1));
    expect(a.reads).toEqual([]);
  });
});
