/**
 * Tests replication: log matching, conflict resolution, flow control, the commit rule, and when the leader
 * sends each message.
 */
import { describe, expect, test } from "vitest";
import type { AppendRequest, Message } from "../../src/raft/index.ts";
import {
  append,
  at,
  conflict,
  heartbeat,
  heartbeatResponse,
  matched,
  only,
  outcomes,
} from "./harness/messages.ts";
import { command, LIMITS, log, Replica, TIMING, voters } from "./harness/replica.ts";
import { ScriptedSimulation } from "./simulation/scripted.ts";

const { heartbeatInterval } = TIMING;

/** Returns the append requests addressed to follower `id`. */
function appendsTo(id: string, sent: readonly Message<string>[]): AppendRequest<string>[] {
  return only(sent, "append-request").filter(({ to }) => to === id);
}

function indexesOf({ entries }: AppendRequest<string>): number[] {
  return entries.map(({ index }) => index);
}

/** Creates a term 1 leader whose followers have acknowledged its initial barrier entry at index 1. */
function establishedLeader(overrides = {}): Replica {
  const a = new Replica("a", {}, overrides);
  a.lead("b");
  a.step(matched(["b", "a", 1], 1), matched(["c", "a", 1], 1));
  return a;
}

describe("a follower", () => {
  test("trap 06: deletes conflicting entries and keeps matching ones", () => {
    const a = new Replica("a", { entries: log(1, 1, 1, 1) });
    // Delayed or duplicate appends from the same leader cover only part of the log, and must not truncate it.
    a.step(append(["b", "a", 1], at(1, 1), log(1, 1).slice(1)));
    a.step(append(["b", "a", 1], at(1, 2)));
    a.step(append(["b", "a", 1], at(0, 0), log(1)));
    expect(a.disk.entries).toEqual(log(1, 1, 1, 1));
    // Entry 3 conflicts: it is deleted together with all later entries.
    a.step(append(["c", "a", 2], at(1, 1), [command(1, 2), command(2, 3)]));
    expect(a.disk.entries).toEqual([command(1, 1), command(1, 2), command(2, 3)]);
    expect(a.batches.at(-1)?.persist?.entries).toEqual([command(2, 3)]);
  });

  test("trap 07: commits only entries that an append has shown to match the leader's log", () => {
    const a = new Replica("a", { entries: log(1, 1, 1, 1) });
    a.step(append(["b", "a", 2], at(1, 1), [], { commit: 4 }));
    expect(a.status.commit).toBe(1);
    a.step(append(["b", "a", 2], at(1, 1), [command(1, 2)], { commit: 4 }));
    expect(a.status.commit).toBe(2);
    expect(a.committed).toEqual(log(1, 1));
  });

  test("trap 08: acknowledges only entries that an append has shown to match", () => {
    const a = new Replica("a", { entries: log(1, 1, 1, 1) });
    expect(outcomes(a.step(append(["b", "a", 2], at(1, 2))))).toEqual([{ type: "matched", through: 2 }]);
    const sent = a.step(append(["b", "a", 2], at(1, 2), [command(1, 3)]));
    expect(outcomes(sent)).toEqual([{ type: "matched", through: 3 }]);
  });

  test("trap 09: ignores a commit index in a heartbeat that is beyond its log", () => {
    const a = new Replica("a", { entries: log(1, 1) });
    a.step(heartbeat(["b", "a", 1], { commit: 3 }));
    expect(a.status.commit).toBe(0);
    a.step(heartbeat(["b", "a", 1], { commit: 2 }));
    expect(a.status.commit).toBe(2);
  });

  test.each([
    ["its log is shorter", log(1, 1), at(1, 5), at(1, 2)],
    ["its tail is of a newer term", log(1, 1, 3, 3), at(2, 4), at(1, 2)],
    ["its tail is of an older term", log(1, 1, 1, 2), at(3, 4), at(2, 4)],
    ["nothing agrees", log(2, 2), at(1, 2), at(0, 0)],
  ] as const)(
    "returns a conflict hint with the last possible match when %s",
    (_, entries, previous, hint) => {
      const a = new Replica("a", { entries });
      expect(outcomes(a.step(append(["b", "a", 4], previous)))).toEqual([
        { type: "conflict", at: previous.index, hint },
      ]);
      expect(a.disk.entries).toEqual(entries);
    },
  );

  test("keeps the new part of an append that begins before its commit index", () => {
    const a = new Replica("a", { entries: log(1, 1, 1) });
    a.step(heartbeat(["b", "a", 1], { commit: 3 }));
    const sent = a.step(append(["b", "a", 1], at(1, 1), log(1, 1, 1, 1, 1).slice(1)));
    expect(outcomes(sent)).toEqual([{ type: "matched", through: 5 }]);
    expect(outcomes(a.step(append(["b", "a", 1], at(0, 0), log(1))))).toEqual([
      { type: "matched", through: 3 },
    ]);
  });

  test("ignores appends that contradict committed entries or are malformed", () => {
    const a = new Replica("a", { entries: log(1, 1) });
    a.step(heartbeat(["b", "a", 1], { commit: 2 }));
    expect(a.step(append(["b", "a", 2], at(2, 2)))).toEqual([]);
    expect(a.step(append(["b", "a", 2], at(1, 1), [command(2, 2)]))).toEqual([]);
    expect(a.step(append(["b", "a", 2], at(1, 2), [command(2, 4)]))).toEqual([]);
    expect(a.step(append(["b", "a", 2], at(1, 2), [command(3, 3)]))).toEqual([]);
    expect(a.disk.entries).toEqual(log(1, 1));
  });

  test("trap 27: reverts to the previous configuration when a configuration entry is overwritten", () => {
    const a = new Replica("a");
    const added = {
      type: "configuration",
      ...at(1, 2),
      time: 0,
      configuration: voters("a", "b", "c", "d"),
    } as const;
    a.step(append(["b", "a", 1], at(0, 0), [command(1, 1), added]));
    expect(a.status.configuration).toEqual(added.configuration);
    a.restart();
    expect(a.status.configuration).toEqual(added.configuration);
    a.step(append(["c", "a", 2], at(1, 1), [command(2, 2)]));
    expect(a.status.configuration).toEqual(voters("a", "b", "c"));
  });
});

describe("a leader", () => {
  test("trap 01: never commits an entry of an older term by counting copies", () => {
    // This is figure 8 of the Raft paper. Entry 2 (from term 2) is stored on a majority, but a replica whose
    // log ends in term 3 could still be elected and overwrite it.
    const a = new Replica("a", { entries: log(1, 2), hardState: { term: 3, commit: 1 } });
    const barrier = appendsTo("b", a.lead("b"))[0];
    expect(barrier).toMatchObject({ previous: at(2, 2), entries: [{ type: "barrier", ...at(4, 3) }] });
    a.step(matched(["b", "a", 4], 2));
    expect(a.status.commit).toBe(1);
    a.step(matched(["b", "a", 4], 3));
    expect(a.status.commit).toBe(3);
  });

  test("trap 09: caps the commit index in a heartbeat at the follower's match index", () => {
    const a = establishedLeader();
    a.propose("x", "y");
    const sent = a.step(matched(["b", "a", 1], 3));
    expect(a.status.commit).toBe(3);
    expect(only(sent, "heartbeat")).toMatchObject([{ to: "b", commit: 3 }]);
    expect(only(a.tick(heartbeatInterval), "heartbeat")).toMatchObject([
      { to: "b", commit: 3 },
      { to: "c", commit: 1 },
    ]);
  });

  test("batches commands proposed together into one write and one append per follower", () => {
    const a = establishedLeader();
    const before = a.batches.length;
    expect(a.raft.propose("x", "y", "z")).toEqual({ type: "appended", position: at(1, 4) });
    const sent = a.pump();
    expect(sent.map(({ type, to }) => [type, to])).toEqual([
      ["append-request", "b"],
      ["append-request", "c"],
    ]);
    expect(a.batches.slice(before)).toMatchObject([
      { persist: { entries: [{ command: "x" }, { command: "y" }, { command: "z" }], mustSync: true } },
    ]);
  });

  test("uses the same entry objects for its own log and for all messages", () => {
    const a = establishedLeader();
    const [toB, toC] = only(a.propose("x", "y"), "append-request");
    const written = a.batches.at(-1)?.persist?.entries ?? [];
    expect(written).toHaveLength(2);
    for (const [place, entry] of written.entries()) {
      expect(toB?.entries[place]).toBe(entry);
      expect(toC?.entries[place]).toBe(entry);
    }
  });

  test("sends a new commit index with the next append, or in a heartbeat if no append is pending", () => {
    const a = establishedLeader();
    a.propose("x");
    // If another proposal arrives before the batch is taken, its append carries the commit index.
    a.raft.step(matched(["b", "a", 1], 2));
    a.raft.propose("y");
    const carried = a.pump();
    expect(carried.map(({ type }) => type)).toEqual(["append-request", "append-request"]);
    expect(carried).toMatchObject([{ commit: 2 }, { commit: 2 }]);
    // While more entries are in flight, the leader delays sending the commit index until the last entry is
    // acknowledged.
    a.propose("z");
    expect(a.step(matched(["b", "a", 1], 3))).toEqual([]);
    expect(a.status.commit).toBe(3);
    // With nothing else to send, the leader sends one heartbeat to each follower that has the entry.
    const alone = a.step(matched(["b", "a", 1], 4));
    expect(only(alone, "heartbeat")).toMatchObject([{ to: "b", commit: 4 }]);
    expect(alone).toHaveLength(1);
    expect(a.step(matched(["b", "a", 1], 4))).toEqual([]);
    expect(a.step(matched(["c", "a", 1], 4))).toMatchObject([{ type: "heartbeat", to: "c", commit: 4 }]);
  });

  test("delays sending a new commit index by at most commitNoticeAfter", () => {
    const a = establishedLeader({ timing: { ...TIMING, commitNoticeAfter: 10 } });
    a.tick(10);
    a.tick(20);
    a.propose("x");
    expect(a.step(matched(["b", "a", 1], 2))).toEqual([]);
    expect(a.status.commit).toBe(2);
    expect(a.raft.wakeAt).toBe(30);
    a.tick(25);
    expect(only(a.propose("y"), "append-request")).toMatchObject([{ commit: 2 }, { commit: 2 }]);
    // The append carried the commit index, so the next commit starts a new timer.
    expect(a.raft.wakeAt).toBe(25 + heartbeatInterval);
    expect(a.tick(30)).toEqual([]);
    expect(a.step(matched(["b", "a", 1], 3))).toEqual([]);
    a.tick(35);
    expect(a.step(matched(["c", "a", 1], 3))).toEqual([]);
    expect(a.raft.wakeAt).toBe(40);
    expect(a.wake()).toMatchObject([{ type: "heartbeat", to: "b", commit: 3 }]);
    expect(a.wake()).toMatchObject([{ type: "heartbeat", to: "c", commit: 3 }]);
    expect(a.raft.wakeAt).toBe(40 + heartbeatInterval);
  });

  describe("a follower that may lag", () => {
    const lagging = () => {
      const a = establishedLeader({
        timing: { ...TIMING, commitNoticeAfter: 10 },
        mayLag: () => true,
      });
      a.tick(10);
      a.tick(20);
      return a;
    };

    test("receives entries in one delayed batch as long as the other replicas form a quorum", () => {
      const a = lagging();
      expect(a.propose("x")).toMatchObject([{ type: "append-request", to: "b" }]);
      expect(a.raft.wakeAt).toBe(30);
      expect(a.step(matched(["b", "a", 1], 2))).toEqual([]);
      a.tick(25);
      expect(a.propose("y")).toMatchObject([{ type: "append-request", to: "b" }]);
      expect(a.step(matched(["b", "a", 1], 3))).toEqual([]);
      const late = appendsTo("c", a.tick(30));
      expect(late.map(indexesOf)).toEqual([[2, 3]]);
      expect(late).toMatchObject([{ commit: 3 }]);
      expect(a.step(matched(["c", "a", 1], 3))).toEqual([]);
      expect(a.raft.wakeAt).toBe(35);
      expect(a.wake()).toMatchObject([{ type: "heartbeat", to: "b", commit: 3 }]);
    });

    test("receives new entries immediately when another follower is slow to respond", () => {
      const a = lagging();
      a.propose("x");
      expect(appendsTo("c", a.tick(30)).map(indexesOf)).toEqual([[2]]);
      expect(appendsTo("c", a.propose("y")).map(indexesOf)).toEqual([[3]]);
    });

    test("receives new entries immediately during a read or a leadership transfer", () => {
      const a = lagging();
      a.propose("x");
      expect(appendsTo("c", a.read("r")).map(indexesOf)).toEqual([[2]]);
      a.step(matched(["b", "a", 1], 2));
      a.step(matched(["c", "a", 1], 2));
      a.propose("y");
      a.step(matched(["b", "a", 1], 3));
      expect(a.raft.transferLeadership("c")).toEqual({ type: "started" });
      expect(appendsTo("c", a.pump()).map(indexesOf)).toEqual([[3]]);
    });
  });

  test("persists a new commit index without requiring a sync", () => {
    const a = establishedLeader();
    a.propose("x");
    a.step(matched(["b", "a", 1], 2));
    const { persist } = a.batches.at(-1) ?? {};
    expect(persist).toMatchObject({ entries: [], hardState: { commit: 2 }, mustSync: false });
  });

  test("wakes to send a heartbeat exactly one interval after its last message to a follower", () => {
    const a = establishedLeader();
    expect(a.raft.wakeAt).toBe(heartbeatInterval);
    a.tick(30);
    a.propose("x");
    expect(a.raft.wakeAt).toBe(30 + heartbeatInterval);
    expect(a.tick(30 + heartbeatInterval - 1)).toEqual([]);
    expect(a.wake().map(({ type, to }) => [type, to])).toEqual([
      ["heartbeat", "b"],
      ["heartbeat", "c"],
    ]);
    expect(a.raft.wakeAt).toBe(30 + 2 * heartbeatInterval);
  });

  test("timestamps entries with its clock, but never earlier than the previous entry", () => {
    const a = new Replica("a", { entries: [{ ...command(1, 1), time: 500 }] }, { now: 100 });
    a.lead("b");
    a.propose("x");
    expect(a.disk.entries.map(({ time }) => time)).toEqual([500, 500, 500]);
    a.tick(120);
    a.step(matched(["b", "a", 2], 3));
    a.raft.tick(1_000);
    expect(a.status.role).toBe("follower");
    a.lead("b");
    expect(a.disk.entries.at(-1)).toMatchObject({ type: "barrier", time: 1_000 });
    a.step(append(["c", "a", 9], a.status.lastLog, [{ ...command(9, 5), time: 7_000 }]));
    a.tick(2_000);
    a.lead("b");
    expect(a.disk.entries.at(-1)).toMatchObject({ type: "barrier", time: 7_000 });
    a.tick(13_000);
    a.lead("b");
    expect(a.disk.entries.at(-1)).toMatchObject({ type: "barrier", time: 13_000 });
    a.raft.tick(13_001, 90_000);
    expect([a.raft.entryTime, a.status.role]).toEqual([90_000, "leader"]);
  });

  test("commits without waiting for its own disk if the followers form a quorum", () => {
    const a = establishedLeader();
    a.raft.propose("x");
    const ready = a.raft.takeReady();
    if (ready?.persist === undefined) throw new Error("nothing to write");
    a.step(matched(["b", "a", 1], 2));
    expect(a.status.commit).toBe(1);
    a.step(matched(["c", "a", 1], 2));
    expect(a.status.commit).toBe(2);
  });

  test("rejects the entire proposal if one of its commands is too large", () => {
    const a = establishedLeader();
    const large = "x".repeat(LIMITS.entryBytes + 1);
    expect(a.raft.propose("fits", large)).toEqual({ type: "refused", refusal: { type: "too-large" } });
    expect(a.status.lastLog).toEqual(at(1, 1));
    expect(a.raft.propose(large.slice(1))).toMatchObject({ type: "appended" });
    expect(new Replica("b").raft.propose("x")).toEqual({ type: "refused", refusal: { type: "not-leader" } });
  });

  test("trap 41: rejects proposals that would exceed the uncommittedBytes limit", () => {
    const a = establishedLeader({ limits: { ...LIMITS, uncommittedBytes: 100 } });
    expect(a.raft.propose("x".repeat(150))).toMatchObject({ type: "appended" });
    expect(a.raft.propose("y")).toEqual({ type: "refused", refusal: { type: "overloaded" } });
    a.pump();
    a.step(matched(["b", "a", 1], 2));
    expect(a.raft.propose("x".repeat(60))).toMatchObject({ type: "appended" });
    expect(a.raft.propose("x".repeat(41))).toEqual({ type: "refused", refusal: { type: "overloaded" } });
    expect(a.raft.propose("x".repeat(40))).toMatchObject({ type: "appended" });
  });

  test("trap 29: sends appends instead of a snapshot if a follower's log ends exactly at the compaction point", () => {
    const a = new Replica("a", { entries: log(1, 1, 1), hardState: { term: 1, commit: 3 } });
    a.disk.cutThrough(2);
    a.restart();
    a.lead("b");
    const c = new Replica("c", { entries: log(1, 1) });
    const sent = a.step(conflict(["c", "a", 2], 3, at(1, 2)));
    expect(appendsTo("c", sent)).toMatchObject([
      { previous: at(1, 2), entries: [{ index: 3 }, { index: 4 }] },
    ]);
    a.step(...c.step(...sent));
    expect(a.leading.progress.get("c")).toMatchObject({ type: "replicate", matched: 4 });
    expect(c.disk.entries).toHaveLength(4);
  });
});

describe("replication to a follower", () => {
  test("is split into messages of messageBytes, each with at least one entry", () => {
    const a = establishedLeader({ limits: { ...LIMITS, messageBytes: 10, inFlightMessages: 10 } });
    const sent = a.propose("12345", "12345", "123", "x".repeat(50), "1");
    expect(appendsTo("b", sent).map(indexesOf)).toEqual([[2, 3], [4], [5], [6]]);
    expect(appendsTo("b", sent).map(({ previous }) => previous.index)).toEqual([1, 3, 4, 5]);
  });

  test("pauses at the in-flight limits, and resumes with each acknowledgment", () => {
    const a = establishedLeader({ limits: { ...LIMITS, inFlightMessages: 2 } });
    expect(appendsTo("b", a.propose("2"))).toHaveLength(1);
    expect(appendsTo("b", a.propose("3"))).toHaveLength(1);
    expect(appendsTo("b", a.propose("4"))).toEqual([]);
    expect(appendsTo("b", a.propose("5"))).toEqual([]);
    expect(a.leading.progress.get("b")).toEqual({
      type: "replicate",
      matched: 1,
      next: 4,
      inFlight: { messages: 2, bytes: 2 },
    });
    expect(appendsTo("b", a.step(matched(["b", "a", 1], 2))).map(indexesOf)).toEqual([[4, 5]]);
    expect(a.leading.progress.get("b")).toMatchObject({ inFlight: { messages: 2, bytes: 3 } });
    expect(appendsTo("b", a.propose("6"))).toEqual([]);

    const narrow = establishedLeader({ limits: { ...LIMITS, inFlightBytes: 8 } });
    expect(appendsTo("b", narrow.propose("12345678"))).toHaveLength(1);
    expect(appendsTo("b", narrow.propose("9"))).toEqual([]);
  });

  test("trap 34: is unaffected by duplicate and reordered responses", () => {
    const a = establishedLeader();
    a.propose("2");
    a.propose("3");
    a.step(matched(["b", "a", 1], 3));
    const progress = a.leading.progress.get("b");
    expect(progress).toMatchObject({ type: "replicate", matched: 3, next: 4 });
    const old = [
      matched(["b", "a", 1], 1),
      matched(["b", "a", 1], 2),
      conflict(["b", "a", 1], 2, at(1, 1)),
      conflict(["b", "a", 1], 3, at(1, 1)),
      conflict(["b", "a", 1], 9, at(1, 1)),
      matched(["b", "a", 1], 99),
      matched(["stranger", "a", 1], 3),
    ];
    expect(a.step(...old, ...old)).toEqual([]);
    expect(a.leading.progress.get("b")).toEqual(progress);
    expect(a.status.commit).toBe(3);
  });

  test("trap 35: is unaffected by responses from an earlier term", () => {
    const a = new Replica("a", { entries: log(1, 1, 1), hardState: { term: 1, commit: 0 } });
    a.lead("b");
    a.step(matched(["b", "a", 1], 4), matched(["c", "a", 1], 4), heartbeatResponse(["c", "a", 1], 1));
    expect(a.status.commit).toBe(0);
    expect(a.leading.progress.get("b")).toMatchObject({ matched: 0 });
  });

  test("trap 35: resumes after a period in which all responses were lost", () => {
    const options = { preVote: true, checkQuorum: false, startQuiesced: false };
    const group = new ScriptedSimulation(37, { timing: TIMING, options });
    group.pass(100);
    const { leader } = group;
    group.network.muted = "responses";
    // Write enough to overflow the in-flight window.
    const writes = group.environment.knobs.limits.inFlightMessages + 6;
    for (let count = 0; count < writes; count += 1) group.write(leader);
    group.pass(1_000);
    expect(group.clients.answered).toBe(0);
    group.network.heal();
    const isApplied = () => group.hosts.every(({ machine }) => machine.applied === writes + 1);
    group.expectWithin(500, "all replicas apply the writes", isApplied);
    expect(group.leader.id).toBe(leader.id);
  });

  test("trap 39: resumes on a heartbeat response if a full window of appends was lost", () => {
    const a = establishedLeader({ limits: { ...LIMITS, inFlightMessages: 2 } });
    for (const lost of ["2", "3", "4"]) a.propose(lost);
    // This heartbeat may have been sent along with the appends, so its response doesn't prove that they were
    // lost.
    expect(a.step(heartbeatResponse(["b", "a", 1]))).toEqual([]);
    expect(only(a.tick(heartbeatInterval), "heartbeat")).toHaveLength(2);
    const [question] = appendsTo("b", a.step(heartbeatResponse(["b", "a", 1])));
    expect(question).toMatchObject({ previous: at(1, 3), entries: [] });
    const [again] = appendsTo("b", a.step(conflict(["b", "a", 1], 3, at(1, 1))));
    expect(again).toMatchObject({ previous: at(1, 1), entries: [{ index: 2 }, { index: 3 }, { index: 4 }] });
    a.step(matched(["b", "a", 1], 4));
    expect(a.leading.progress.get("b")).toMatchObject({ type: "replicate", matched: 4 });
  });

  test("trap 39: retries a lost probe at most once per heartbeat", () => {
    const a = new Replica("a", { entries: log(1) });
    a.lead("b");
    expect(a.step(heartbeatResponse(["c", "a", 2]))).toEqual([]);
    a.tick(heartbeatInterval);
    expect(appendsTo("c", a.step(heartbeatResponse(["c", "a", 2])))).toHaveLength(1);
    expect(a.step(heartbeatResponse(["c", "a", 2]))).toEqual([]);
  });

  test("falls back to a single probe when the follower is reported unreachable", () => {
    const a = establishedLeader();
    a.propose("2");
    a.propose("3");
    a.raft.reportUnreachable("b");
    const [probe, ...rest] = appendsTo("b", a.pump());
    expect(probe).toMatchObject({ previous: at(1, 1), entries: [{ index: 2 }, { index: 3 }] });
    expect(rest).toEqual([]);
    a.raft.reportUnreachable("b");
    expect(a.pump()).toEqual([]);
    expect(appendsTo("b", a.propose("4"))).toEqual([]);
    expect(a.leading.progress.get("b")).toEqual({ type: "probe", matched: 1, next: 2, waiting: true });
  });

  test("resets the in-flight window after a successful probe", () => {
    const a = establishedLeader({ limits: { ...LIMITS, inFlightMessages: 2 } });
    a.propose("2");
    a.propose("3");
    a.raft.reportUnreachable("b");
    a.pump();
    // Only the first entry of the probe was new to the follower.
    expect(appendsTo("b", a.step(matched(["b", "a", 1], 2))).map(indexesOf)).toEqual([[3]]);
    expect(a.leading.progress.get("b")).toMatchObject({ inFlight: { messages: 1, bytes: 1 } });
  });

  test("trap 39: sends one probe if a heartbeat response and a delivery failure arrive in the same event", () => {
    const a = establishedLeader({ limits: { ...LIMITS, inFlightMessages: 2 } });
    for (const lost of ["2", "3", "4"]) a.propose(lost);
    a.tick(heartbeatInterval);
    a.raft.step(heartbeatResponse(["b", "a", 1]));
    a.raft.reportUnreachable("b");
    expect(appendsTo("b", a.pump())).toMatchObject([{ previous: at(1, 1), entries: [{}, {}, {}] }]);
  });

  test("trap 40: needs at most one round trip per term to find the last matching entry", () => {
    // This is figure 7 (f) of the Raft paper with long logs. Each log has three terms that the other doesn't.
    const tail = (term: number) => Array.from({ length: 200 }, () => term);
    const leader = new Replica("a", {
      entries: log(1, ...tail(4), ...tail(5), ...tail(6)),
      hardState: { term: 7, commit: 0 },
    });
    const follower = new Replica("b", { entries: log(1, ...tail(2), ...tail(3), ...tail(7)) });
    leader.lead("c");
    let roundTrips = 0;
    let sent = appendsTo("b", leader.tick(heartbeatInterval));
    leader.raft.reportUnreachable("b");
    sent = appendsTo("b", leader.step(heartbeatResponse(["b", "a", 8])));
    while (sent.length > 0 && roundTrips < 10) {
      const responses = follower.step(...sent);
      if (outcomes(responses).some(({ type }) => type === "conflict")) roundTrips += 1;
      sent = appendsTo("b", leader.step(...responses));
    }
    expect(follower.disk.entries.length).toBe(602);
    expect(roundTrips).toBeGreaterThan(0);
    expect(roundTrips).toBeLessThanOrEqual(3);
  });
});
