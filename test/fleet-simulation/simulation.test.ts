/** A few dozen seeds of the fleet simulator. `npm run simulate:fleet` runs more. */
import { expect, test } from "vitest";
import { RULES_VERSION } from "../../src/state-machine/index.ts";
import { scenarioOf } from "./scenario.ts";
import { simulate } from "./simulation.ts";
import { fault, HOUR, MINUTE, many, NEVER, scenarioFrom } from "./stories.ts";

const SEEDS = [
  ...Array.from({ length: 30 }, (_, nth) => nth + 1),
  349, // The only good machine is lost in the last round.
  391, // A backup is restored while a machine is broken.
  358, // An idle machine leaves a task to one that has its key.
  550, // In the last round, one machine's lost connection must not keep the task from the others.
  541, // A new lease goes ahead of one that has itself overtaken others.
  1384, // A doubted task at the head of the queue must not hide an urgent one.
  565, // A prefetched task that has waited too long does not pass a more urgent one.
];

test.each(SEEDS)("the fleet of seed %s keeps the invariants", (seed) => {
  expect(simulate(scenarioOf(seed), RULES_VERSION, true).violations).toEqual([]);
});

test("by rules 9, the simulator finds that urgent tasks wait behind prefetched ones", () => {
  const finds = (seed: number) =>
    simulate(scenarioOf(seed), 9).violations.some(({ invariant }) => invariant === "order");
  expect(SEEDS.some(finds)).toBe(true);
});

test("by rules 10, the simulator finds a machine that idles beside a prefetched task", () => {
  expect(simulate(scenarioOf(10), 10).violations).toMatchObject([{ invariant: "prefetches" }]);
});

test("by rules 10, the simulator finds a machine that leaves a last attempt to a broken one", () => {
  const machines = [fault(0, 4_000), { from: 4_000, ...fault(0, NEVER, "machine") }];
  const story = { machines, tasks: [{ proof_ms: MINUTE }], lease_ms: MINUTE, until: HOUR };
  expect(simulate(scenarioFrom(story), 10).violations[0]).toMatchObject({ invariant: "works" });
});

test("the same seed gives the same run", () => {
  expect(simulate(scenarioOf(2))).toEqual(simulate(scenarioOf(2)));
});

test("by rules 9, the simulator finds that a broken machine fails its backlog", () => {
  const story = { machines: [fault(0, HOUR)], tasks: many(10, { proof_ms: MINUTE }) };
  const { violations, ends } = simulate(scenarioFrom(story), 9);
  expect(ends.wronged).toBe(10);
  expect(violations).toMatchObject([{ invariant: "completes" }]);
});
