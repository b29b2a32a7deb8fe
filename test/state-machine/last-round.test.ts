/**
 * Tests the last round, in which every worker gets a final try at a failing task, and the memory limit for
 * tracking failed workers. The cases for state machine version 12 show the bugs that version 13 fixes.
 */
import { expect, test } from "vitest";
import { AVOIDANCE_BYTES_MAX } from "../../src/state-machine/apply/last-round.ts";
import type { FailureCause } from "../../src/state-machine/records.ts";
import { Machine } from "./machine.ts";

const MINUTE = 60_000;
const WAIT_MS = 10 * MINUTE;

function machineOf(rules: number, ...workers: string[]): Machine {
  const machine = new Machine();
  machine.v = rules;
  for (const workerId of workers) machine.register(workerId);
  return machine;
}

function fail(machine: Machine, leaseId: string, workerId: string, cause: FailureCause): void {
  const report = { error_code: "exit-1", message: "m", retryable: true, fault_wait_ms: WAIT_MS };
  machine.apply({ type: "fail-lease", lease_id: leaseId, worker_id: workerId, cause, ...report });
}

/** Has the worker lease a task and fail it, then waits out the backoff. Returns false if it got no task. */
function fails(machine: Machine, workerId: string, cause: FailureCause = "machine"): boolean {
  const [leaseId] = machine.grant(workerId, 1);
  if (leaseId !== undefined) fail(machine, leaseId, workerId, cause);
  machine.pass(MINUTE);
  return leaseId !== undefined;
}

/**
 * Exhausts the memory for tracking failed workers, using another circuit's tasks. The very long worker ID
 * means that only a few tasks are needed.
 */
function fillMemory(machine: Machine): void {
  const workerId = "w".repeat(30_000);
  machine.register(workerId, { circuits: ["other"] });
  machine.register("busy", { circuits: ["other"] });
  for (let nth = 0; machine.coordinator.queueBytes < 1.05 * AVOIDANCE_BYTES_MAX; nth++) {
    machine.submit({ task_id: `other-${nth}`, circuit: "other" });
    const [leaseId = ""] = machine.grant(workerId, 1);
    const report = { error_code: "out-of-memory", message: "m", retryable: true, cause: "machine" } as const;
    machine.apply({ type: "fail-lease", lease_id: leaseId, worker_id: workerId, ...report });
    machine.pass(MINUTE);
  }
}

test.each([
  ["from the start", 13],
  ["from the middle of the round", 12],
])(
  "transient failures fail a task only after lasting for all of fault_wait_ms (version 13 %s)",
  (_, rules) => {
    const small = Array.from({ length: 30 }, (_, nth) => `small-${nth}`);
    const machine = machineOf(rules, "large", ...small);
    machine.submit({ task_id: "t" });
    for (const workerId of small) while (fails(machine, workerId));
    machine.v = 13;
    for (let minute = 1; minute < 10; minute++) fails(machine, "large", "transient");
    expect(machine.task("t").status).toBe("pending");
    fails(machine, "large", "transient");
    expect(machine.task("t").error).toMatch(/^no-capable-worker/);
  },
);

test.each([
  [12, "failed"],
  [13, "pending"],
])(
  "in version %i at the memory limit, a task is %s while its only capable worker is busy",
  (rules, status) => {
    const machine = machineOf(rules, "a", "b", "fit");
    fillMemory(machine);
    machine.submit({ task_id: "t" });
    for (let nth = 0; nth < 100; nth++) fails(machine, nth % 2 ? "a" : "b");
    expect(machine.task("t").status).toBe(status);
    if (status === "pending") expect(fails(machine, "fit")).toBe(true);
    expect(machine.task("t").status).toBe("failed");
  },
);

test.each([
  [12, "failed"],
  [13, "pending"],
])(
  "in version %i at the memory limit, a task is %s after two workers take turns failing it",
  (rules, status) => {
    const machine = machineOf(rules, "a", "b", "fit");
    fillMemory(machine);
    machine.submit({ task_id: "t" });
    for (let nth = 0; nth < 100; nth++) fails(machine, nth % 2 ? "a" : "b", "task");
    expect(machine.task("t").status).toBe(status);
    if (status === "pending") expect(fails(machine, "fit", "task")).toBe(true);
    expect(machine.task("t").status).toBe("failed");
  },
);

test.each([
  [12, "failed"],
  [13, "pending"],
])("in version %i, a task is %s after 600 spot machines fail it in its last round", (rules, status) => {
  const machine = machineOf(rules, "x", "fit");
  machine.submit({ task_id: "t" });
  while (fails(machine, "x"));
  for (let nth = 0; nth < 600; nth++) {
    machine.register(`spot-${nth}`);
    fails(machine, `spot-${nth}`);
  }
  expect(machine.task("t").status).toBe(status);
  fails(machine, "fit");
  expect(machine.task("t").status).toBe("failed");
});

/**
 * Offers a task in its last round to `workers` incapable workers, while the only capable one is busy. Returns
 * how many of them got to try it.
 */
function triesOfRound(machine: Machine, workers: number): number {
  const small = Array.from({ length: workers }, (_, nth) => `small-${nth}`);
  for (const workerId of small) machine.register(workerId);
  machine.submit({ task_id: "t" });
  while (fails(machine, "x"));
  return small.filter((workerId) => fails(machine, workerId)).length;
}

test("the last round waits for the only capable worker in a fleet of 400", () => {
  const machine = machineOf(13, "x", "fit");
  expect(triesOfRound(machine, 398)).toBe(398);
  expect(machine.task("t").status).toBe("pending");
  expect(fails(machine, "fit")).toBe(true);
  expect(machine.task("t").error).toMatch(/^no-capable-worker/);
});

test("in version 12, the last round ends after 128 workers have failed, even in a larger fleet", () => {
  const machine = machineOf(12, "x", "fit");
  expect(1 + triesOfRound(machine, 520)).toBe(128);
  expect(machine.task("t").error).toMatch(/^no-capable-worker/);
});

test("in a fleet too large for a last round, a task doesn't fail before the capable worker has tried it", () => {
  const machine = machineOf(13, "x", "fit");
  triesOfRound(machine, 520);
  expect(machine.task("t").status).toBe("pending");
  expect(machine.task("t").failing?.workers.length).toBeLessThanOrEqual(512);
  expect(machine.grant("fit", 1)).toHaveLength(1);
});

test("a task fails once all 512 workers have failed it", () => {
  const machine = machineOf(13, "x", "fit");
  triesOfRound(machine, 510);
  expect(fails(machine, "fit")).toBe(true);
  expect(machine.task("t").error).toMatch(/^no-capable-worker/);
});

test("a failing backlog uses bounded memory, and its tasks fail only after the busy worker has tried them", () => {
  const broken = ["a", "b", "c"].map((letter) => letter.repeat(6_000));
  const machine = machineOf(13, "busy", ...broken);
  const tasks = 300;
  for (let nth = 0; nth < tasks; nth++) machine.submit({ task_id: `t${nth}` });
  let mostBytes = 0;
  /**
   * Has each worker fail one task. They hold their leases concurrently, so that several tasks in their last
   * round leave the queue and return.
   */
  function allFail(workers: readonly string[]): void {
    const leases = workers.map((workerId) => [machine.grant(workerId, 1)[0], workerId] as const);
    for (const [leaseId, workerId] of leases) if (leaseId) fail(machine, leaseId, workerId, "machine");
    machine.pass(MINUTE);
    mostBytes = Math.max(mostBytes, machine.coordinator.queueBytes);
  }
  for (let nth = 0; nth < 6 * tasks; nth++) allFail(broken);
  const { counts } = machine.coordinator;
  expect(counts.tasks.pending).toBe(tasks);
  expect(mostBytes).toBeGreaterThan(AVOIDANCE_BYTES_MAX / 2);
  for (let nth = 0; nth < 10 * tasks && machine.coordinator.counts.tasks.pending > 0; nth++)
    allFail(["busy", ...broken]);
  expect(machine.coordinator.counts.tasks.failed).toBe(tasks);
  expect(mostBytes).toBeLessThan(1.25 * AVOIDANCE_BYTES_MAX);
});
