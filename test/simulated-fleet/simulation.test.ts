/** A few dozen seeds of the fleet simulator. `npm run trial -- fleet` runs more. */
import { expect, test } from "vitest";
import { OLDER_SCHEDULING_RULES, scenarioOf, withFinalising } from "./scenario.ts";
import { simulate } from "./simulation.ts";
import { fault, HOUR, LARGE, MINUTE, many, NEVER, scenarioFrom } from "./stories.ts";

const SEEDS = [
  ...Array.from({ length: 30 }, (_, nth) => nth + 1),
  61, // A pool restarts with a result in its spool.
  71, // A circuit is paused while a pool has prefetched one of its tasks.
  73, // The answer that grants a lease to an idle pool is lost.
  349, // The only good machine is lost in the last round.
  391, // A backup is restored while a machine is broken.
  358, // An idle machine leaves a task to one that has its key.
  550, // In the last round, one machine's lost connection must not keep the task from the others.
  541, // A new lease goes ahead of one that has itself overtaken others.
  1384, // A doubted task at the head of the queue must not hide an urgent one.
  565, // A prefetched task that has waited too long does not pass a more urgent one.
];

test.each(SEEDS)("the fleet of seed %s keeps the invariants", async (seed) => {
  expect((await simulate(scenarioOf(seed), { followed: true })).violations).toEqual([]);
});

test.each(SEEDS.slice(0, 10))(
  "the fleet of seed %s keeps the invariants until it is finalised",
  async (seed) => {
    expect((await simulate(scenarioOf(seed), { rules: OLDER_SCHEDULING_RULES })).violations).toEqual([]);
  },
);

test.each(SEEDS.slice(10, 20))(
  "the fleet of seed %s keeps the invariants while it is finalised",
  async (seed) => {
    expect((await simulate(withFinalising(scenarioOf(seed)), { followed: true })).violations).toEqual([]);
  },
);

test.each([
  ["a pool that first registers during a restore gets work afterwards", 1252],
  ["a result whose confirmation is lost just before a restore is kept", 639],
  ["a task whose permission to start was lost before a pause does not start", 1025],
  ["a task whose lease is resumed during a pause does not start", 696],
  ["an urgent task that arrives after a refused start takes its place", 7_200_219],
  ["a machine whose proof has ended takes back a task that it once prefetched", 7_201_581],
  ["a new leader does not take a crashed worker for a slow one", 80],
  ["an idle machine loads a key for a failed task that is behind others", 1469],
  ["an overdue prefetched task does not pass a more urgent one in the queue", 8_400_405],
  ["an overdue prefetched task does not pass a more urgent one in a backlog", 7_200_050],
  ["an overdue prefetched task does not pass a more urgent one among pipelines", 7_201_650],
  ["an urgent task goes first in a backlog with slow answers", 8_400_750],
  ["a pool that has timed no proof takes over a task that it has begun before", 8_400_670],
  ["the checks forget the failures that a restored backup lacks", 8_400_965],
  ["the checks forget the moves that a restored backup lacks", 145],
])("%s", async (_, seed) => {
  expect((await simulate(scenarioOf(seed))).violations).toEqual([]);
});

// The fault was in the pool, and the seed reaches it only by these rules.
test("an urgent task goes first although the answer with its lease was slow", async () => {
  expect((await simulate(scenarioOf(8_400_750), { rules: 12 })).violations).toEqual([]);
});

test("by rules 9, the simulator finds that urgent tasks wait behind prefetched ones", async () => {
  let found = false;
  for (const seed of SEEDS)
    found ||= (await simulate(scenarioOf(seed), { rules: 9 })).violations.some(
      ({ invariant }) => invariant === "order",
    );
  expect(found).toBe(true);
});

test("by rules 10, the simulator finds a machine that idles beside a prefetched task", async () => {
  // The second machine loses a connection and restarts. Meanwhile the first one prefetches that task behind a long proof.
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

test("by rules 10, the simulator finds a machine that leaves a last attempt to a broken one", async () => {
  const machines = [fault(0, 4_000), { from: 4_000, ...fault(0, NEVER, "machine") }];
  const story = { machines, tasks: [{ proof_ms: MINUTE }], lease_ms: MINUTE, until: HOUR };
  const { violations } = await simulate(scenarioFrom(story), { rules: 10 });
  expect(violations[0]).toMatchObject({ invariant: "works" });
});

test("a machine that has lacked memory leaves the task to a busy one that has not", async () => {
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

test("by rules 9, the simulator finds that a broken machine fails its backlog", async () => {
  const story = { machines: [fault(0, HOUR)], tasks: many(10, { proof_ms: MINUTE }) };
  const { violations, ends } = await simulate(scenarioFrom(story), { rules: 9 });
  expect(ends.wronged).toBe(10);
  expect(violations).toMatchObject([{ invariant: "completes" }]);
});
