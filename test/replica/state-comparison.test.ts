/** Tests how the leader uses state digests to decide which replica has diverged. */
import { expect, test } from "vitest";
import { RecentDigests } from "../../src/replica/consensus/recent-digests.ts";
import { StateComparison } from "../../src/replica/membership/state-comparison.ts";

const RIGHT = (index: number) => [index, 1_000 + index] as const;
const WRONG = (index: number) => [index, 2_000 + index] as const;

function comparison(voters: readonly string[], learners: readonly string[] = []) {
  const digests = new RecentDigests();
  for (let index = 1; index <= 10; index++) digests.add(index, RIGHT(index)[1]);
  const states = new StateComparison("a", digests);
  return { states, verdict: () => states.verdict({ type: "stable", voters, learners }) };
}

test("a digest from before the divergence does not decide which replica is wrong", () => {
  const { states, verdict } = comparison(["a", "b", "c"]);
  states.report("b", RIGHT(4));
  states.report("c", WRONG(5));
  expect(verdict()).toEqual({ type: "undecided", members: ["c"] });
  states.report("c", WRONG(7));
  states.report("b", RIGHT(5));
  expect(verdict()).toEqual({ type: "others", members: ["c"] });
  states.report("c", RIGHT(8));
  expect(verdict()).toEqual({ type: "equal" });
});

test("the leader concludes that it has diverged only if a majority agrees on a different digest", () => {
  const { states, verdict } = comparison(["a", "b", "c"]);
  states.report("b", WRONG(5));
  states.report("c", [5, 7]);
  expect(verdict()).toEqual({ type: "undecided", members: ["b", "c"] });
  states.report("c", WRONG(5));
  expect(verdict()).toEqual({ type: "own", members: ["b", "c"] });
});

test("a learner is compared, but does not count towards the majority", () => {
  const { states, verdict } = comparison(["a", "b"], ["c"]);
  states.report("b", WRONG(5));
  states.report("c", WRONG(5));
  expect(verdict()).toEqual({ type: "undecided", members: ["b", "c"] });
  states.report("b", RIGHT(6));
  expect(verdict()).toEqual({ type: "others", members: ["c"] });
});

test("entries that this replica has not applied, or applied long ago, are not compared", () => {
  const { states, verdict } = comparison(["a", "b", "c"]);
  states.report("b", WRONG(11));
  states.report("c", WRONG(0));
  expect(verdict()).toEqual({ type: "equal" });
});
