/**
 * Tests which messages may be sent before a batch is durable, what a batch must contain, and how a replica
 * recovers from a crash at each step of processing one. The real storage layer is tested in test/replica.
 */
import { describe, expect, test } from "vitest";
import { createRaft, type Ready } from "../../src/raft/index.ts";
import { Disk } from "./harness/disk.ts";
import { append, at, heartbeat, matched, outcomes, vote, voteResponse } from "./harness/messages.ts";
import { command, LIMITS, log, optionsFor, Replica, TIMING, voters } from "./harness/replica.ts";

/** Takes the next batch without processing it. Throws if there is none. */
function take({ raft }: Replica): Ready<string> {
  const ready = raft.takeReady();
  if (ready === undefined) throw new Error("there is no batch");
  return ready;
}

/** Takes the next batch and writes it to disk, without telling Raft that it is durable. */
function write(replica: Replica): Ready<string> {
  const ready = take(replica);
  if (ready.persist !== undefined) replica.disk.write(ready.persist);
  return ready;
}

function types(messages: Ready<string>["sendNow"]): string[] {
  return messages.map(({ type }) => type);
}

describe("a Ready batch", () => {
  test("trap 02: holds votes back until term and vote are durable", () => {
    const a = new Replica("a");
    a.raft.step(vote(["b", "a", 3], at(0, 0)));
    const ready = take(a);
    expect(ready.sendNow).toEqual([]);
    expect(ready.persist).toMatchObject({ hardState: { term: 3, vote: "b" }, mustSync: true });
    expect(types(ready.sendAfterPersist)).toEqual(["vote-response"]);
  });

  test("trap 02: holds a vote back even if its term is already durable", () => {
    const a = new Replica("a", { hardState: { term: 3, commit: 0 } });
    a.raft.step(vote(["b", "a", 3], at(0, 0)));
    const ready = take(a);
    expect(ready.sendNow).toEqual([]);
    expect(ready.persist).toMatchObject({ hardState: { term: 3, vote: "b" }, mustSync: true });
  });

  test("trap 03: holds vote requests back until term, vote and log are durable", () => {
    const a = new Replica("a", {}, { preVote: false });
    a.raft.step(append(["b", "a", 1], at(0, 0), log(1, 1)));
    a.raft.tick(TIMING.electionTimeout[1]);
    const ready = take(a);
    expect(ready.sendNow).toEqual([]);
    expect(ready.persist).toMatchObject({ hardState: { term: 2, vote: "a" }, entries: log(1, 1) });
    expect(types(ready.sendAfterPersist)).toEqual(["append-response", "vote-request", "vote-request"]);
  });

  test("counts a candidate's own vote only once it is durable", () => {
    const a = new Replica("a", {}, { preVote: false });
    a.raft.tick(TIMING.electionTimeout[1]);
    const { sequence } = take(a);
    expect(a.status).toMatchObject({ role: "candidate", votes: new Map() });
    a.raft.step(voteResponse(["b", "a", 1], true));
    expect(a.status).toMatchObject({ role: "candidate", votes: new Map([["b", true]]) });
    a.raft.advance({ persisted: sequence });
    expect(a.status.role).toBe("leader");
  });

  test("starts a candidate's election timer only once its vote is durable", () => {
    const a = new Replica("a", {}, { preVote: false, random: () => 0 });
    a.raft.tick(200);
    const { sequence } = take(a);
    a.raft.tick(5_000);
    expect([a.status.term, a.raft.wakeAt]).toEqual([1, undefined]);
    a.raft.advance({ persisted: sequence });
    expect(a.raft.wakeAt).toBe(5_200);
  });

  test("does not count a candidate's own vote if it becomes durable only after the next term has started", () => {
    const a = new Replica("a", {}, { preVote: false });
    a.raft.tick(400);
    const first = take(a);
    a.raft.campaign();
    take(a);
    a.raft.advance({ persisted: first.sequence });
    expect(a.status).toMatchObject({ role: "candidate", term: 2, votes: new Map() });
    a.raft.advance({ persisted: first.sequence + 1 });
    expect(a.status).toMatchObject({ votes: new Map([["a", true]]) });
  });

  test("sends a leader's appends and heartbeats before the write, so that all disks work in parallel", () => {
    const a = new Replica("a");
    a.lead("b");
    a.step(matched(["b", "a", 1], 1));
    a.raft.propose("x");
    a.raft.readIndex("r");
    expect(types(take(a).sendNow)).toEqual(["append-request", "heartbeat"]);
  });

  test("trap 38: contains the term together with the entries of that term", () => {
    const a = new Replica("a");
    a.raft.step(append(["b", "a", 5], at(0, 0), log(5)));
    const { persist, sendAfterPersist } = take(a);
    expect(persist).toMatchObject({ hardState: { term: 5 }, entries: log(5), mustSync: true });
    expect(outcomes(sendAfterPersist)).toEqual([{ type: "matched", through: 1 }]);
  });

  test("is returned only once, and is never mutated afterward", () => {
    const a = new Replica("a");
    a.lead("b");
    a.raft.propose("x");
    const ready = take(a);
    const copy = structuredClone(ready);
    expect(a.raft.takeReady()).toBeUndefined();
    a.raft.propose("y");
    a.raft.step(append(["c", "a", 9], at(1, 1), [command(9, 2)], { commit: 2 }));
    a.pump();
    expect(ready).toEqual(copy);
  });

  test("returns committed entries once and in order, within the committedBytes limit", () => {
    const a = new Replica("a", { entries: log(1, 1, 1, 1, 1) }, { limits: { ...LIMITS, committedBytes: 6 } });
    a.raft.step(heartbeat(["b", "a", 1], { commit: 5 }));
    const parts = Array.from({ length: 3 }, () => take(a).committed.map(({ index }) => index));
    expect(parts).toEqual([[1, 2], [3, 4], [5]]);
    expect(a.raft.takeReady()).toBeUndefined();
  });

  test("includes a committed entry only if this or an earlier batch persists it", () => {
    const a = new Replica("a");
    a.raft.step(append(["b", "a", 1], at(0, 0), log(1, 1), { commit: 2 }));
    const { persist, committed } = take(a);
    expect(persist?.entries).toEqual(committed);
  });
});

describe("with several batches being written concurrently", () => {
  test("each batch contains only new entries", () => {
    const a = new Replica("a");
    a.lead("b");
    a.raft.propose("x");
    const first = write(a);
    a.raft.propose("y");
    const second = write(a);
    expect(first.persist?.entries).toMatchObject([{ command: "x" }]);
    expect(second.persist?.entries).toMatchObject([{ command: "y" }]);
    a.raft.step(matched(["b", "a", 1], 3));
    expect(a.status.commit).toBe(1);
    a.raft.advance({ persisted: first.sequence });
    expect(a.status.commit).toBe(2);
    a.raft.advance({ persisted: second.sequence });
    expect(a.status.commit).toBe(3);
  });

  test("advance() tolerates skipped, duplicate and out-of-order sequence numbers", () => {
    const a = new Replica("a");
    a.lead("b");
    a.raft.propose("x");
    write(a);
    a.raft.propose("y");
    const { sequence } = write(a);
    a.raft.advance({ persisted: sequence });
    a.raft.advance({ persisted: sequence - 1 });
    a.raft.advance({ persisted: sequence });
    a.raft.step(matched(["b", "a", 1], 3));
    expect(a.status.commit).toBe(3);
    expect(() => a.raft.advance({ persisted: sequence + 5 })).toThrow(/batch/);
    expect(() => a.raft.advance({ applied: 99 })).toThrow(/99/);
  });

  test("trap 36: completing an older write does not mark newer entries at the same indexes as durable", () => {
    const a = new Replica("a");
    const original = log(1, 1);
    a.raft.step(append(["b", "a", 1], at(0, 0), original));
    const first = write(a);
    a.raft.step(append(["c", "a", 2], at(1, 1), [command(2, 2)]));
    const second = write(a);
    // A third leader, whose log still has the original entry, appends it again.
    a.raft.step(append(["b", "a", 3], at(1, 1), [...original.slice(1), command(3, 3)]));
    const third = take(a);
    expect(third.persist?.entries).toEqual([command(1, 2), command(3, 3)]);
    // Storage still has the entries of the second batch; entry 2 must not be read from there.
    for (const { sequence } of [first, second]) {
      a.raft.advance({ persisted: sequence });
      expect(a.disk.termAt(2)).toBe(2);
      a.raft.step(heartbeat(["b", "a", 3], { commit: sequence }));
      expect(take(a).committed).toEqual([command(1, sequence)]);
    }
  });

  test("a duplicate append is acknowledged in sendAfterPersist without rewriting its entries", () => {
    const a = new Replica("a");
    a.raft.step(append(["b", "a", 1], at(0, 0), log(1, 1)));
    const first = take(a);
    a.raft.step(append(["b", "a", 1], at(0, 0), log(1, 1)));
    const second = take(a);
    expect(outcomes(second.sendAfterPersist)).toEqual([{ type: "matched", through: 2 }]);
    expect(second.persist?.entries ?? []).toEqual([]);
    expect(second.sequence).toBe(first.sequence + 1);
  });
});

describe("a crash", () => {
  test("trap 37: never duplicates or loses a command, whichever step of a batch it interrupts", () => {
    const entries = log(1, 1, 1, 1);
    for (const step of ["before the write", "after the write", "after applying", "after everything"]) {
      const a = new Replica("a");
      a.step(append(["b", "a", 1], at(0, 0), entries.slice(0, 2), { commit: 2 }));
      // The state machine is stored together with its applied index.
      const stored = [...a.committed];
      a.disk.applied = 2;
      a.raft.step(append(["b", "a", 1], at(1, 2), entries.slice(2), { commit: 4 }));
      const ready = take(a);
      if (step !== "before the write") {
        if (ready.persist !== undefined) a.disk.write(ready.persist);
        a.disk.flush();
      }
      if (step === "after applying" || step === "after everything") {
        stored.push(...ready.committed);
        a.disk.applied = 4;
      }
      if (step === "after everything") a.raft.advance({ persisted: ready.sequence, applied: 4 });
      a.restart();
      a.step(append(["b", "a", 1], at(1, 2), entries.slice(2), { commit: 4 }));
      expect([...stored, ...a.committed.slice(stored.length)], step).toEqual(entries);
      expect(a.status.commit, step).toBe(4);
    }
  });

  test("preserves the term, vote, entries and configuration", () => {
    const a = new Replica("a");
    a.step(append(["b", "a", 3], at(0, 0), log(1, 3), { commit: 1 }));
    a.step(vote(["c", "a", 4], at(9, 9), true));
    a.restart();
    expect(a.status).toMatchObject({
      role: "follower",
      term: 4,
      vote: "c",
      commit: 1,
      lastLog: at(3, 2),
      configuration: voters("a", "b", "c"),
    });
  });

  test("preserves the leader's ID as a hint, but not leader stickiness", () => {
    const a = new Replica("a");
    a.step(heartbeat(["b", "a", 1]));
    a.restart();
    expect(a.status.leader).toBe("b");
    expect(a.raft.readIndex("r")).toEqual({ type: "refused", refusal: { type: "not-leader", leader: "b" } });
    expect(a.step(vote(["c", "a", 2], at(0, 0)))).toMatchObject([{ type: "vote-response", granted: true }]);
  });

  test("turns a leader into a follower that no longer reports itself as the leader", () => {
    const a = new Replica("a");
    a.lead("b");
    a.restart();
    expect(a.status).toMatchObject({ role: "follower", term: 1, vote: "a" });
    expect(a.status.leader).toBeUndefined();
  });

  test("does not lose applied entries that are beyond the stored commit index", () => {
    const a = new Replica("a", { entries: log(1, 1, 1), hardState: { term: 1, commit: 1 } });
    a.disk.applied = 3;
    a.restart();
    expect(a.status).toMatchObject({ commit: 3, applied: 3 });
    expect(a.raft.takeReady()).toBeUndefined();
  });
});

describe("rejects inconsistent restored state", () => {
  test.each([
    [
      "a log newer than the term",
      { entries: log(5), hardState: { term: 4, commit: 0 } },
      0,
      /term 5.*term 4/,
    ],
    ["a commit index beyond the log", { entries: log(1), hardState: { term: 1, commit: 2 } }, 0, /index 2/],
    ["an applied index beyond the log", { entries: log(1) }, 4, /index 4/],
    ["an entry in the wrong place", { entries: [command(1, 2)] }, 0, /entry 2 in the place of 1/],
  ] as const)("%s", (_, start, applied, complaint) => {
    const disk = new Disk({ configuration: voters("a"), ...start });
    disk.applied = applied;
    expect(() => createRaft(optionsFor("a", disk))).toThrow(complaint);
  });

  test("a log that was compacted past the applied index", () => {
    const a = new Replica("a", { entries: log(1, 1, 1), hardState: { term: 1, commit: 3 } });
    a.disk.cutThrough(3);
    a.disk.applied = 1;
    expect(() => a.restart()).toThrow(/applied index 1/);
  });
});
