/** The last round, and the bound on the memory for failed workers. Rules 12 show the faults that rules 13 lack. */
import { expect, test } from "vitest";
import { AVOIDANCE_BYTES_MAX } from "../../src/state-machine/apply/last-round.ts";
import type { FailureCause } from "../../src/state-machine/records.ts";
import { taskVersion } from "../../src/state-machine/versions.ts";
import { Machine } from "./machine.ts";

const MINUTE = 60_000;
const WAIT_MS = 10 * MINUTE;

function machineOf(rules: number, ...workers: string[]): Machine {
  const machine = new Machine();
  machine.v = rules;
  for (const worker_id of workers) machine.register(worker_id);
  return machine;
}

function fail(machine: Machine, lease_id: string, worker_id: string, cause: FailureCause): void {
  const report = { error_code: "exit-1", message: "m", retryable: true, fault_wait_ms: WAIT_MS };
  machine.apply({ type: "fail-lease", lease_id, worker_id, cause, ...report });
}

/** The worker takes a task and fails it, and its backoff passes. Returns whether it got one. */
function fails(machine: Machine, worker_id: string, cause: FailureCause = "machine"): boolean {
  const [lease_id] = machine.grant(worker_id, 1);
  if (lease_id !== undefined) fail(machine, lease_id, worker_id, cause);
  machine.pass(MINUTE);
  return lease_id !== undefined;
}

/** Fills the memory with the failed tasks of another circuit. An id this long lets few tasks stand for many. */
function fillMemory(machine: Machine): void {
  const worker_id = "w".repeat(30_000);
  machine.register(worker_id, { circuits: ["other"] });
  machine.register("busy", { circuits: ["other"] });
  for (let nth = 0; machine.coordinator.queueBytes < 1.05 * AVOIDANCE_BYTES_MAX; nth++) {
    machine.submit({ task_id: `other-${nth}`, circuit: "other" });
    const [lease_id = ""] = machine.grant(worker_id, 1);
    const report = { error_code: "out-of-memory", message: "m", retryable: true, cause: "machine" } as const;
    machine.apply({ type: "fail-lease", lease_id, worker_id, ...report });
    machine.pass(MINUTE);
  }
}

test.each([
  ["from the start", 13],
  ["from the middle of the round", 12],
])(
  "with rules 13 %s, lost connections end a task one wait after they began, however long the round was",
  (_, rules) => {
    const small = Array.from({ length: 30 }, (_, nth) => `small-${nth}`);
    const machine = machineOf(rules, "large", ...small);
    machine.submit({ task_id: "t" });
    for (const worker_id of small) while (fails(machine, worker_id));
    expect(taskVersion(machine.task("t"))).toBeLessThan(13);
    machine.v = 13;
    for (let minute = 1; minute < 10; minute++) fails(machine, "large", "transient");
    expect(machine.task("t").status).toBe("pending");
    expect(taskVersion(machine.task("t"))).toBe(13);
    fails(machine, "large", "transient");
    expect(machine.task("t").error).toMatch(/^no-capable-worker/);
  },
);

test.each([
  [12, "failed"],
  [13, "pending"],
])("by rules %i with full memory, a task is %s while its only fit machine is busy", (rules, status) => {
  const machine = machineOf(rules, "a", "b", "fit");
  fillMemory(machine);
  machine.submit({ task_id: "t" });
  for (let nth = 0; nth < 100; nth++) fails(machine, nth % 2 ? "a" : "b");
  expect(machine.task("t").status).toBe(status);
  if (status === "pending") expect(fails(machine, "fit")).toBe(true);
  expect(machine.task("t").status).toBe("failed");
});

test.each([
  [12, "failed"],
  [13, "pending"],
])(
  "by rules %i with full memory, a task is %s after two machines have spent its attempts in turn",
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
])("by rules %i, a task is %s after 600 spot machines have failed its last round", (rules, status) => {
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

/** Returns the number of small workers that have tried the task's last round, while the only fit one was busy. */
function triesOfRound(machine: Machine, workers: number): number {
  const small = Array.from({ length: workers }, (_, nth) => `small-${nth}`);
  for (const worker_id of small) machine.register(worker_id);
  machine.submit({ task_id: "t" });
  while (fails(machine, "x"));
  return small.filter((worker_id) => fails(machine, worker_id)).length;
}

test("the last round awaits the fit worker among 50 machines with a pool for each of 8 GPUs", () => {
  const machine = machineOf(13, "x", "fit");
  expect(triesOfRound(machine, 398)).toBe(398);
  expect(machine.task("t").status).toBe("pending");
  expect(fails(machine, "fit")).toBe(true);
  expect(machine.task("t").error).toMatch(/^no-capable-worker/);
});

test("by rules 12, the last round of a larger fleet ends when 128 workers have failed it", () => {
  const machine = machineOf(12, "x", "fit");
  expect(1 + triesOfRound(machine, 520)).toBe(128);
  expect(machine.task("t").error).toMatch(/^no-capable-worker/);
});

test("a fleet that is too large for a last round does not fail a task before its fit worker has tried it", () => {
  const machine = machineOf(13, "x", "fit");
  triesOfRound(machine, 520);
  expect(machine.task("t").status).toBe("pending");
  expect(machine.task("t").failing?.workers.length).toBeLessThanOrEqual(512);
  expect(machine.grant("fit", 1)).toHaveLength(1);
});

test("a task that fails on each of 512 workers ends", () => {
  const machine = machineOf(13, "x", "fit");
  triesOfRound(machine, 510);
  expect(fails(machine, "fit")).toBe(true);
  expect(machine.task("t").error).toMatch(/^no-capable-worker/);
});

test("a backlog takes bounded memory, ends no task before its busy machine has tried it, and then ends", () => {
  const broken = ["a", "b", "c"].map((letter) => letter.repeat(6_000));
  const machine = machineOf(13, "busy", ...broken);
  const tasks = 300;
  for (let nth = 0; nth < tasks; nth++) machine.submit({ task_id: `t${nth}` });
  let most_bytes = 0;
  /** The workers hold their tasks at the same time, so that rounds leave the queue and return. */
  function allFail(workers: readonly string[]): void {
    const leases = workers.map((worker_id) => [machine.grant(worker_id, 1)[0], worker_id] as const);
    for (const [lease_id, worker_id] of leases) if (lease_id) fail(machine, lease_id, worker_id, "machine");
    machine.pass(MINUTE);
    most_bytes = Math.max(most_bytes, machine.coordinator.queueBytes);
  }
  for (let nth = 0; nth < 6 * tasks; nth++) allFail(broken);
  const { counts } = machine.coordinator;
  expect(counts.tasks.pending).toBe(tasks);
  expect(most_bytes).toBeGreaterThan(AVOIDANCE_BYTES_MAX / 2);
  for (let nth = 0; nth < 10 * tasks && machine.coordinator.counts.tasks.pending > 0; nth++)
    allFail(["busy", ...broken]);
  expect(machine.coordinator.counts.tasks.failed).toBe(tasks);
  expect(most_bytes).toBeLessThan(1.25 * AVOIDANCE_BYTES_MAX);
});
