/**
 * Tests the digest that replicas use to detect divergence. determinism.test.ts checks that it survives
 * restarts.
 */
import { expect, test } from "vitest";
import { Machine } from "./machine.ts";

function digests(machine: Machine, kinds: readonly string[]): readonly (number | undefined)[] {
  return kinds.map((kind) => {
    if (kind === "skip") machine.coordinator.skip({ index: 1, term: 1, time: machine.time });
    else machine.apply({ type: "append-event", kind, body: "{}" });
    return machine.coordinator.digest;
  });
}

test("once one outcome differs, all later digests differ", () => {
  const one = digests(new Machine(), ["a", "a", "a", "a", "a"]);
  const other = digests(new Machine(), ["a", "a", "skip", "a", "a"]);
  expect(one.map((digest, at) => digest === other[at])).toEqual([true, true, false, false, false]);
});
