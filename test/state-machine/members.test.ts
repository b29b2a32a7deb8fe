/** Tests how the state machine tracks cluster membership from the configuration entries in the log. */
import { describe, expect, test } from "vitest";
import { createStateMachine, type MemberRole } from "../../src/state-machine/index.ts";
import { RULES_VERSION } from "../../src/state-machine/rules.ts";
import { createMemoryRecords } from "../support/memory-records.ts";

function voter(nodeId: string, incarnation = "1"): MemberRole {
  return { node_id: nodeId, replica_id: `${nodeId}.${incarnation}`, role: "voter" };
}
function learner(nodeId: string, incarnation = "1"): MemberRole {
  return { ...voter(nodeId, incarnation), role: "learner" };
}

describe("cluster membership", () => {
  test("follows the latest configuration, and marks former members as removed", () => {
    const machine = createStateMachine({ records: createMemoryRecords() });
    expect(machine.configure([voter("a"), voter("b")], 0)).toMatchObject([
      { type: "joined", node_id: "a" },
      { type: "joined", node_id: "b" },
    ]);
    expect(machine.configure([voter("a"), voter("b"), learner("c")], 7)).toEqual([
      { type: "joined", node_id: "c", replica_id: "c.1" },
    ]);
    expect(machine.configure([voter("a"), voter("c")], 9)).toEqual([
      { type: "promoted", node_id: "c", replica_id: "c.1" },
      { type: "removed", node_id: "b", replica_id: "b.1" },
    ]);
    expect(machine.members.get("b.1")).toEqual({
      v: 1,
      node_id: "b",
      replica_id: "b.1",
      role: "removed",
      log_index: 9,
    });
    expect(machine.members.get("b.2")).toBeUndefined();
    expect(machine.members.index).toBe(9);
  });

  test("treats a replica that returns without its storage as a new member", () => {
    const machine = createStateMachine({ records: createMemoryRecords() });
    machine.configure([voter("a"), voter("b")], 0);
    machine.configure([voter("a"), voter("b"), learner("b", "2")], 4);
    expect(machine.configure([voter("a"), voter("b", "2")], 6)).toEqual([
      { type: "promoted", node_id: "b", replica_id: "b.2" },
      { type: "removed", node_id: "b", replica_id: "b.1" },
    ]);
  });

  test("is unchanged when old configurations are reapplied after a restart", () => {
    const records = createMemoryRecords();
    const before = createStateMachine({ records });
    before.configure([voter("a"), voter("b")], 0);
    before.configure([voter("a")], 5);
    before.takeChanges();
    const after = createStateMachine({ records });
    expect(after.configure([voter("a"), voter("b")], 0)).toEqual([]);
    expect(after.configure([voter("a")], 5)).toEqual([]);
    expect(after.members.all()).toEqual(before.members.all());
    expect(after.members.index).toBe(5);
  });

  test.each([
    ["has replaced the old one", [voter("a"), voter("b", "2")], 6],
    ["is still catching up", [voter("a"), voter("b"), learner("b", "2")], 4],
    ["was removed along with the old one", [voter("a")], 6],
  ])("finds a name's latest replica when it %s, in any load order", (_, members, index) => {
    const records = createMemoryRecords();
    const before = createStateMachine({ records });
    before.configure([voter("a"), voter("b")], 0);
    const address = { type: "put-address", replica_id: "b.2", address: "https://b.example" } as const;
    before.apply({ v: RULES_VERSION, id: "x", ...address }, { index: 3, term: 1, time: 1 });
    before.configure([voter("a"), voter("b"), learner("b", "2")], 4);
    before.configure(members, 6);
    const live: typeof records.live = (table) => Array.from(records.live(table)).reverse();
    for (const machine of [before, createStateMachine({ records: { ...records, live } })])
      expect(machine.members.latest("b")).toMatchObject({ replica_id: "b.2", log_index: index });
  });

  test("reports changes and elections in the event feed, but doesn't report a replaced replica as removed", () => {
    const by = (v: number): readonly string[] => {
      const machine = createStateMachine({ records: createMemoryRecords() });
      machine.configure([voter("a"), voter("b"), voter("c")], 0);
      const command = { v, id: "x", type: "describe-member", node_id: "d", location_hint: "weur" } as const;
      machine.apply(command, { index: 1, term: 1, time: 1 });
      machine.elected("a", { index: 2, term: 2, time: 2 });
      machine.elected("a", { index: 3, term: 3, time: 3 });
      machine.configure([voter("a"), voter("b"), voter("c"), learner("b", "2")], 4);
      machine.configure([voter("a"), voter("c"), voter("b", "2")], 5);
      machine.configure([voter("a"), voter("b", "2")], 6);
      const cursor = machine.feed.open("0.2", true);
      if (cursor === undefined) throw new Error("the events were deleted");
      const { items } = machine.feed.read(cursor, 100, 10_000) ?? { items: [] };
      return items.map(({ text }) => {
        const [[name, body] = []] = Object.entries(JSON.parse(text).System as Record<string, object>);
        const { at: _, ...rest } = body as { readonly at?: string };
        return [name, ...Object.values(rest)].join(" ");
      });
    };
    expect(by(7)).toEqual(["leader.elected a 2", "member.joined b", "member.promoted b", "member.removed c"]);
    // Version 6 omits the newer events, because older replicas don't produce them.
    expect(by(6)).toEqual(["member.joined b", "member.removed b", "member.removed c"]);
  });

  test("stores a member's location even before it joins", () => {
    const machine = createStateMachine({ records: createMemoryRecords() });
    const command = { v: 1, id: "x", type: "describe-member", node_id: "d", location_hint: "weur" } as const;
    expect(machine.apply(command, { index: 1, term: 1, time: 1 }).outcome).toEqual({ type: "done" });
    expect([machine.members.location("d"), machine.members.location("e")]).toEqual(["weur", undefined]);
  });

  test("preserves members' addresses across a restart", () => {
    const records = createMemoryRecords();
    const before = createStateMachine({ records });
    before.configure([voter("a"), voter("b")], 3);
    const command = { v: 6, id: "x", type: "put-address", replica_id: "b.2", address: "REPLICA_2" } as const;
    expect(before.apply(command, { index: 4, term: 1, time: 1 }).outcome).toEqual({ type: "done" });
    before.takeChanges();
    const after = createStateMachine({ records });
    expect([after.members.address("b.1"), after.members.address("b.2")]).toEqual([undefined, "REPLICA_2"]);
    expect([after.members.index, after.members.changedIndex]).toEqual([3, 4]);
  });
});
