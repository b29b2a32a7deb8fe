/** Tests how the Raft core handles invalid options and calls. */
import { expect, test } from "vitest";
import { createRaft, type RaftOptions } from "../../src/raft/index.ts";
import { Disk } from "./harness/disk.ts";
import { at, vote } from "./harness/messages.ts";
import { LIMITS, optionsFor, Replica, TIMING, voters } from "./harness/replica.ts";

function start(changes: Partial<RaftOptions<string>>): void {
  const disk = new Disk({ configuration: voters("a") });
  createRaft({ ...optionsFor("a", disk), ...changes });
}

test.each([
  ["heartbeatInterval", { timing: { ...TIMING, heartbeatInterval: 0 } }],
  ["electionTimeout", { timing: { ...TIMING, electionTimeout: [199, 400] } }],
  ["electionTimeout", { timing: { ...TIMING, electionTimeout: [200, 200] } }],
  ["electionTimeout", { timing: { ...TIMING, heartbeatInterval: 200 } }],
  ["snapshotTimeout", { timing: { ...TIMING, snapshotTimeout: 0 } }],
  ["quiesceAfter", { timing: { ...TIMING, quiesceAfter: 0 } }],
  ["commitNoticeAfter", { timing: { ...TIMING, commitNoticeAfter: 0 } }],
  ["inFlightMessages", { limits: { ...LIMITS, inFlightMessages: 0 } }],
  ["now", { now: Number.NaN }],
  ["id", { id: "" }],
] as const)("the error for an out-of-range option includes the option's name: %s", (name, changes) => {
  expect(() => start(changes as Partial<RaftOptions<string>>)).toThrow(name);
});

test("messages for other replicas are ignored", () => {
  const a = new Replica("a");
  expect(a.step(vote(["b", "c", 9], at(0, 0)), vote(["a", "a", 9], at(0, 0)))).toEqual([]);
  expect(a.status.term).toBe(0);
});

test("propose without a command throws", () => {
  const alone = new Replica("a", { configuration: voters("a") });
  alone.tick(0);
  expect(() => alone.raft.propose()).toThrow(/at least one/);
});
