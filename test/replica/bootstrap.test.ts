/**
 * Tests the decision logic for bootstrapping, lost storage and rejoining replicas.
 * test/cluster/bootstrap.test.ts covers the same logic on workerd.
 */
import { describe, expect, test } from "vitest";
import { bootstrapStep, type Founding, type Introduction } from "../../src/replica/bootstrap.ts";

const NAMES = ["coordinator-1", "coordinator-2", "coordinator-3"];
const self = (name: string, incarnation: string) => ({ name, incarnation, cluster_id: "troika" });
const blank = (name: string, incarnation: string): Introduction => ({ v: 1, name, incarnation });
const founding: Founding = {
  v: 1,
  cluster_id: "troika",
  founding_id: "f1",
  members: [
    { name: "coordinator-1", incarnation: "a" },
    { name: "coordinator-2", incarnation: "b" },
    { name: "coordinator-3", incarnation: "c" },
  ],
};
const holder = (name: string, incarnation: string, held = founding): Introduction => ({
  ...blank(name, incarnation),
  founding: held,
});

describe("bootstrap", () => {
  test("the first replica bootstraps the cluster once all others have reported empty storage", () => {
    const decision = bootstrapStep(self("coordinator-1", "a"), NAMES, [
      blank("coordinator-2", "b"),
      blank("coordinator-3", "c"),
    ]);
    expect(decision).toEqual({ type: "found", members: founding.members });
  });

  test("the first replica doesn't mistake a replica with damaged storage for an empty one", () => {
    const responses = [
      blank("coordinator-2", "b"),
      { ...blank("coordinator-3", "c"), damaged: true } as const,
    ];
    const decision = bootstrapStep(self("coordinator-1", "a"), NAMES, responses);
    expect(decision).toMatchObject({ type: "wait", for: ["coordinator-3"] });
  });

  test("the first replica waits for replicas that have not responded, and lists them", () => {
    const decision = bootstrapStep(self("coordinator-1", "a"), NAMES, [blank("coordinator-3", "c")]);
    expect(decision).toEqual({
      type: "wait",
      for: ["coordinator-2"],
      reason: "waiting for coordinator-2 before bootstrapping the cluster",
    });
  });

  test("only the first replica may bootstrap the cluster, even if all replicas have responded", () => {
    const decision = bootstrapStep(self("coordinator-2", "b"), NAMES, [
      blank("coordinator-1", "a"),
      blank("coordinator-3", "c"),
    ]);
    expect(decision).toMatchObject({ type: "wait", for: ["coordinator-1"] });
  });

  test("an empty replica adopts a bootstrap record that lists its incarnation", () => {
    const decision = bootstrapStep(self("coordinator-3", "c"), NAMES, [holder("coordinator-2", "b")]);
    expect(decision).toEqual({ type: "adopt", founding });
  });

  test("trap 43: a wiped replica reports lost storage instead of rejoining or bootstrapping again", () => {
    for (const name of NAMES) {
      const responses = NAMES.filter((other) => other !== name).map((other) => holder(other, "x"));
      const decision = bootstrapStep(self(name, "new"), NAMES, responses);
      expect(decision).toMatchObject({ type: "lost", founding_id: "f1" });
    }
  });

  test("a wiped first replica does not bootstrap again, even if only one peer remembers the cluster", () => {
    const decision = bootstrapStep(self("coordinator-1", "new"), NAMES, [
      holder("coordinator-2", "b"),
      blank("coordinator-3", "also-new"),
    ]);
    expect(decision).toMatchObject({ type: "lost", known_as: "a" });
  });

  test("a replica waits if its peers report conflicting bootstrap records", () => {
    const other = { ...founding, founding_id: "f2" };
    const decision = bootstrapStep(self("coordinator-3", "c"), NAMES, [
      holder("coordinator-1", "a"),
      holder("coordinator-2", "b", other),
    ]);
    expect(decision).toMatchObject({ type: "wait", for: [] });
  });

  test("a bootstrap record from another cluster is ignored", () => {
    const other = { ...founding, cluster_id: "other" };
    const decision = bootstrapStep(self("coordinator-3", "c"), NAMES, [holder("coordinator-1", "a", other)]);
    expect(decision).toMatchObject({ type: "wait" });
  });

  test("a single replica bootstraps immediately", () => {
    const decision = bootstrapStep(self("coordinator-1", "a"), ["coordinator-1"], []);
    expect(decision).toEqual({ type: "found", members: [{ name: "coordinator-1", incarnation: "a" }] });
  });
});
