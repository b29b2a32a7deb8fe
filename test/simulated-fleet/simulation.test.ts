/** A few dozen seeds of the fleet simulator. `npm run trial -- fleet` runs more. */
import { expect, test } from "vitest";
import { AUTOMATIC_RULES } from "../../src/state-machine/rules.ts";
import { seedCount } from "../support/seeds.ts";
import { scenarioOf, withMidRunUpgrade } from "./scenario.ts";
import { simulate } from "./simulation.ts";
import { fault, HOUR, LARGE, MINUTE, many, NEVER, scenarioFrom } from "./stories.ts";

const seedsFrom = (first: number, all: number) =>
  Array.from({ length: seedCount(all) }, (_, nth) => first + nth);

const SEEDS = [
  ...seedsFrom(1, 30),
  61, // A pool restarts with a result in its spool.
  71, // A circuit is paused while a pool has prefetched one of its tasks.
  73, // The response that grants a lease to an idle pool is lost.
  349, // The only working machine is lost during a task's last round.
  391, // A backup is restored while a machine is broken.
  358, // An idle machine leaves a task to a machine that already has the key loaded.
  550, // A lost connection on one machine must not keep others from trying a task in its last round.
  541, // A new lease overtakes a lease that had already overtaken others.
  1384, // A twice-failed task at the head of the queue must not hide an urgent one.
  565, // An overdue prefetched task must not overtake a more urgent one.
];

test.each(SEEDS)("the invariants hold for seed %s", async (seed) => {
  expect((await simulate(scenarioOf(seed), { followed: true })).violations).toEqual([]);
});

test.each(seedsFrom(1, 10))(
  "the invariants hold for seed %s before the upgrade is finalized",
  async (seed) => {
    expect((await simulate(scenarioOf(seed), { rules: AUTOMATIC_RULES })).violations).toEqual([]);
  },
);

test.each(seedsFrom(11, 10))(
  "the invariants hold for seed %s when the upgrade is finalized mid-run",
  async (seed) => {
    expect((await simulate(withMidRunUpgrade(scenarioOf(seed)), { followed: true })).violations).toEqual([]);
  },
);

test.each([
  ["a pool that first registers during a restore gets work afterwards", 1252],
  ["a result whose confirmation is lost just before a restore is kept", 639],
  ["a task whose permission to start was lost before a pause does not start", 1025],
  ["a task whose lease is resumed during a pause does not start", 696],
  ["an urgent task replaces a task that was denied permission to start", 7_200_219],
  ["a machine whose proof has ended takes back a task that it once prefetched", 7_201_581],
  ["a new leader does not mistake a crashed worker for a slow one", 80],
  ["an idle machine loads a key for a failed task that is behind others", 1469],
  ["an overdue prefetched task does not overtake a more urgent one in the queue", 8_400_405],
  ["an overdue prefetched task does not overtake a more urgent one in a backlog", 7_200_050],
  ["an overdue prefetched task does not overtake a more urgent one across pipelines", 7_201_650],
  ["an urgent task runs ahead of a backlog when responses are slow", 8_400_750],
  ["a pool with no proof timings takes over a task that it started earlier", 8_400_670],
  ["the invariant checks ignore failures that are missing from a restored backup", 8_400_965],
  ["the invariant checks ignore task moves that are missing from a restored backup", 145],
])("%s", async (_, seed) => {
  expect((await simulate(scenarioOf(seed))).violations).toEqual([]);
});

// This is a regression test for a bug in the pool, but the seed triggers it only on state machine version 12.
test("on state machine version 9, the simulator detects urgent tasks waiting behind prefetched ones", async () => {
  let found = false;
  for (const seed of SEEDS)
    found ||= (await simulate(scenarioOf(seed), { rules: 9 })).violations.some(
      ({ invariant }) => invariant === "order",
    );
  expect(found).toBe(true);
});

test("on state machine version 10, the simulator detects a machine idling while another holds a prefetched task", async () => {
  // The second machine loses a connection and restarts. Meanwhile the first one prefetches that task behind a
  // long proof.
  const story = {
    machines: [{}, { from: 500, ...fault(0, 1_100, "transient") }],
    tasks: [{ proof_ms: HOUR }, { at: 1_000, proof_ms: MINUTE }],
    incidents: [{ type: "stop", machine: 1, at: 1_200, ms: MINUTE } as const],
    lease_ms: MINUTE,
  };
  const violationsBy = async (rules: number) =>
    (await simulate(scenarioFrom(story, true), { rules })).violations;
  expect((await violationsBy(10))[0]).toMatchObject({ invariant: "prefetches" });
  expect(await violationsBy(11)).toEqual([]);
});

test("on state machine version 10, the simulator detects a last attempt being left to a broken machine", async () => {
  const machines = [fault(0, 4_000), { from: 4_000, ...fault(0, NEVER, "machine") }];
  const story = { machines, tasks: [{ proof_ms: MINUTE }], lease_ms: MINUTE, until: HOUR };
  const { violations } = await simulate(scenarioFrom(story), { rules: 10 });
  expect(violations[0]).toMatchObject({ invariant: "works" });
});

test("a machine that ran out of memory leaves the task to another machine, even a busy one", async () => {
  const story = { machines: [{}, { memory: 1 }], tasks: many(3, { proof_ms: HOUR, ...LARGE }) };
  const { tasks, ends } = await simulate(scenarioFrom(story));
  const tries = tasks.map(
    ([, { attempts }]) => attempts.filter(({ worker_id }) => worker_id === "m1").length,
  );
  expect(Math.max(...tries)).toBe(1);
  expect(ends.completed).toBe(3);
});

test("the same seed gives the same run", async () => {
  async function run() {
    const lines: string[] = [];
    const result = await simulate(scenarioOf(2), { transcript: (line) => lines.push(line) });
    return { result, lines };
  }
  const first = await run();
  expect(first.lines.length).toBeGreaterThan(100);
  expect(await run()).toEqual(first);
});

test("on state machine version 9, the simulator detects a broken machine failing the whole backlog", async () => {
  const story = { machines: [fault(0, HOUR)], tasks: many(10, { proof_ms: MINUTE }) };
  const { violations, ends } = await simulate(scenarioFrom(story), { rules: 9 });
  expect(ends.wronged).toBe(10);
  expect(violations).toMatchObject([{ invariant: "completes" }]);
});
