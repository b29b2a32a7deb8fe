/**
 * Tests how lost leases and failures affect a task. `old-logs.test.ts` covers failures in older state machine
 * versions.
 */
import { describe, expect, test } from "vitest";
import type { FailureCause } from "../../src/state-machine/records.ts";
import { RULES_VERSION } from "../../src/state-machine/rules.ts";
import { Machine } from "./machine.ts";

const AFTER_BACKOFF_MS = 100_000;

/** Has the worker lease a task and fail it, then waits out the backoff. Returns false if it got no task. */
function failsOn(machine: Machine, workerId: string, cause: FailureCause, message = ""): boolean {
  const [leaseId] = machine.grant(workerId, 1);
  if (leaseId === undefined) return false;
  machine.apply({
    type: "fail-lease",
    lease_id: leaseId,
    worker_id: workerId,
    error_code: "e",
    message,
    retryable: true,
    cause,
  });
  machine.pass(AFTER_BACKOFF_MS);
  return true;
}

describe("a lost lease", () => {
  function lost(v = RULES_VERSION): Machine {
    const machine = Object.assign(new Machine(), { v });
    machine.submit({ task_id: "t", max_runtime_ms: 5_000 });
    for (const workerId of ["a", "b"]) machine.register(workerId, { slots: 1 });
    machine.grant("a", 1);
    machine.apply({ type: "expire-lease", lease_id: "t.1", reason: "missing" });
    return machine;
  }
  function resumes(machine: Machine): boolean {
    machine.apply({ type: "start-leases", lease_ids: ["t.1"] });
    return machine.leases("a").includes("t.1");
  }

  test("resumes with its original time limit, even after another worker has leased and released the task", () => {
    const machine = lost();
    machine.grant("b", 1);
    expect(resumes(machine)).toBe(false);
    machine.apply({ type: "release-lease", lease_id: "t.2", worker_id: "b" });
    machine.time += 4_000;
    expect(resumes(machine)).toBe(true);
    expect(machine.task("t")).toMatchObject({ status: "in_progress", worker_id: "a", losses: 0 });
    expect([...machine.coordinator.leases.deadlines.overdue(machine.time + 1_001)]).toEqual(["t.1"]);
    expect(machine.grant("b", 1)).toEqual([]);
  });

  test.each<[string, (machine: Machine) => unknown]>([
    ["by another process", (machine) => machine.register("a", { boot_id: "boot-2" })],
    ["after a cancellation", (machine) => machine.apply({ type: "cancel-task", task_id: "t" })],
    [
      "without a free slot",
      (machine) => [machine.submit({ task_id: "u", priority: 9 }), machine.grant("a", 1)],
    ],
  ])("is not resumed %s", (_, meanwhile) => {
    const machine = lost();
    meanwhile(machine);
    expect(resumes(machine)).toBe(false);
  });

  test("can't fail the task if the task's URL was renewed in the meantime", () => {
    const machine = lost();
    machine.submit({ task_id: "u", content_hash: "content of t", input: { url: "new" } });
    expect(resumes(machine)).toBe(true);
    machine.fail("t.1", "a", false);
    expect(machine.task("t")).toMatchObject({ status: "pending", attempts_spent: 0 });
  });

  test("isn't resumed in state machine version 7", () => expect(resumes(lost(7))).toBe(false));
});

describe("a failure", () => {
  function withBusyLarge(v = RULES_VERSION): Machine {
    const machine = Object.assign(new Machine(), { v });
    machine.submit({ task_id: "long" });
    machine.register("large", { slots: 1 });
    machine.grant("large", 1);
    machine.register("small");
    machine.submit({ task_id: "t", max_attempts: 1 });
    return machine;
  }

  test("uses no attempt if the client renewed the URL during that attempt", () => {
    const machine = withBusyLarge();
    for (let round = 0; round < 10; round++) {
      const [leaseId = ""] = machine.grant("small", 1);
      machine.submit({ task_id: "u", content_hash: "content of t", input: { url: `u${round}` } });
      machine.fail(leaseId, "small");
      machine.pass(AFTER_BACKOFF_MS);
    }
    expect(machine.task("t")).toMatchObject({ status: "pending", grants: 10 });
  });

  test("in state machine version 7, uses an attempt even if the machine is at fault, and keeps only the message's start", () => {
    const machine = withBusyLarge(7);
    failsOn(machine, "small", "machine", `${"x".repeat(1_500)}cause`);
    expect(machine.task("t")).toMatchObject({ status: "failed", error: "e: ".padEnd(1_000, "x") });
  });

  test("keeps the start and end of a long message, without splitting characters", () => {
    const machine = withBusyLarge();
    failsOn(machine, "small", "task", `${"💥".repeat(900)} cause`);
    expect(machine.task("t").error).toMatch(/^e: 💥+ … 💥+ cause$/u);
  });
});

test.each([
  [100, 3_000],
  [3_000, 100],
  [3_000, 3_001],
])(
  "after a %i-byte URL is replaced by a %i-byte URL, a lease with the old URL can't fail the task",
  (before, after) => {
    const machine = new Machine();
    const withUrl = (bytes: number) => ({
      content_hash: "same",
      input: { url: "u".repeat(bytes) },
      input_bytes: bytes,
    });
    machine.submit({ task_id: "t", ...withUrl(before) });
    machine.register("a");
    machine.grant("a", 1);
    expect(machine.submit({ task_id: "u", ...withUrl(after) })).toMatchObject({ task_id: "t", cached: true });
    machine.fail("t.1", "a", false);
    machine.pass(AFTER_BACKOFF_MS);
    machine.grant("a", 1);
    expect(machine.register("a")).toMatchObject({ leases: [{ input: withUrl(after).input }] });
    expect(machine.coordinator.counts.backlog.bytes).toBe(after);
    machine.fail("t.2", "a", false);
    expect(machine.task("t")).toMatchObject({ status: "failed", attempts_spent: 1 });
  },
);

test("draining a pool also drains workers that join it later, but not other pools with a similar ID", () => {
  const machine = new Machine();
  const join = (workerId: string, poolId: string, bootId = poolId) =>
    machine.apply({
      type: "register-worker",
      worker: {
        worker_id: workerId,
        boot_id: bootId,
        max_concurrent_tasks: 1,
        circuits: [],
        labels: { pool_id: poolId },
      },
    });
  join("gpu", "gpu");
  join("gpu.2", "gpu.2");
  join("gpu.2.age", "gpu.2");
  machine.register("gpu.older", { circuits: ["older"] });
  machine.apply({ type: "drain-worker", worker_id: "gpu" });
  join("gpu.late", "gpu");
  join("gpu.restarted", "gpu", "boot-2");
  const draining = machine.coordinator.workers().filter(({ draining }) => draining);
  expect(draining.map(({ worker_id }) => worker_id)).toEqual(["gpu", "gpu.late", "gpu.older"]);
});
