/**
 * Tests task requirements, round-robin between tenants, and the size limit of a grant. `invariants.test.ts`
 * also checks every grant against a simple model.
 */
import { expect, test } from "vitest";
import type { SubmitTask } from "../../src/state-machine/index.ts";
import { Lanes } from "../../src/state-machine/scheduling/lanes.ts";
import { needsOf } from "../../src/state-machine/scheduling/needs.ts";
import { Machine, taskOf } from "./machine.ts";

const LARGE = { size: "large" };

function register(
  machine: Machine,
  workerId: string,
  labels: Record<string, string>,
  capabilities: string[] = [],
): void {
  const worker = {
    worker_id: workerId,
    boot_id: "boot-1",
    max_concurrent_tasks: 100,
    circuits: ["merkle"],
    labels,
    capabilities,
  };
  machine.apply({ type: "register-worker", worker });
}

function submitAs(
  machine: Machine,
  owner: string,
  taskId: string,
  more: Partial<SubmitTask["task"]> = {},
): void {
  machine.apply({
    type: "submit-task",
    task: taskOf({ task_id: taskId, ...more }),
    by: { owner, separate: true },
  });
}

test("a worker finds a matching task without scanning the thousands whose requirements it doesn't meet", () => {
  const machine = new Machine();
  const labels = { gpu: "yes", job: "1999", size: "small" };
  for (let at = 0; at < 2_000; at++)
    machine.submit({ task_id: `t${at}`, requires: { job: String(at), gpu: "yes" } });
  machine.submit({ task_id: "plain" });
  register(machine, "w", labels);
  expect(machine.coordinator.counts.circuits).toMatchObject([{ waiting: 2_001, unmatched: 1_999 }]);
  expect(machine.grant("w", 9)).toEqual(["t1999.1", "plain.1"]);
  const lanes = new Lanes(() => true);
  for (const task of machine.tasks()) lanes.enter(needsOf(task), "");
  expect(lanes.metBy({ labels })).toHaveLength(3);
});

test("labels match exactly, even with special characters, and don't count as capabilities", () => {
  const machine = new Machine();
  machine.submit({ task_id: "lines", requires: { a: '1"]\n["b","2' } });
  machine.submit({ task_id: "inherited", requires: { constructor: "" } });
  machine.submit({
    task_id: "files",
    files: { input: { url: "https://example.com/a", sha256: "a", bytes: 1 } },
  });
  register(machine, "old", { a: "1", b: "2", files: "" });
  expect(machine.grant("old", 9)).toEqual([]);
  register(machine, "new", { a: '1"]\n["b","2' }, ["files"]);
  expect(machine.grant("new", 9)).toEqual(["lines.1", "files.1"]);
});

test("a failed task isn't reserved for workers that don't meet its requirements", () => {
  const machine = new Machine();
  register(machine, "large", LARGE);
  machine.register("idle");
  machine.register("busy", { slots: 1 });
  machine.submit({ task_id: "other" });
  machine.grant("busy", 1);
  machine.submit({ task_id: "t", requires: LARGE, max_attempts: 2 });
  machine.grant("large", 1);
  machine.fail("t.1", "large");
  machine.pass(2_000);
  expect(machine.grant("large", 1)).toEqual(["t.2"]);
});

test.each([
  [8, 2],
  [7, 251],
])(
  "in state machine version %i, a second tenant's lower-priority task is leased in position %i of 251",
  (v, place) => {
    const machine = new Machine();
    machine.v = v;
    for (let at = 0; at < 250; at++) submitAs(machine, "ann", `a${at}`, { priority: 100 });
    submitAs(machine, "ben", "b");
    machine.register("w", { slots: 251 });
    expect(machine.grant("w", 251).indexOf("b.1") + 1).toBe(place);
  },
);

test("a tenant that submits one task at a time doesn't starve other tenants", () => {
  const machine = new Machine();
  machine.register("w", { slots: 9 });
  for (let at = 0; at < 9; at++) submitAs(machine, "ann", `a${at}`);
  for (let at = 0; at < 3; at++) {
    submitAs(machine, "ben", `b${at}`);
    expect([...machine.grant("w", 1), ...machine.grant("w", 1)]).toEqual([`a${at}.1`, `b${at}.1`]);
  }
});

test.each([
  [8, 4],
  [7, 20],
])("in state machine version %i, a grant or registration returns %i leases with 1 MB inputs", (v, leases) => {
  const machine = new Machine();
  machine.v = v;
  machine.register("w", { slots: 100 });
  for (let at = 0; at < 20; at++) machine.submit({ task_id: `t${at}`, input_bytes: 1_000_000 });
  expect(machine.grant("w", 20)).toHaveLength(leases);
  machine.grant("w", 20);
  expect(machine.register("w", { slots: 100 })).toHaveProperty("leases.length", leases);
});

test("tasks with thousands of signals are leased and changed in small batches, without blocking other circuits", () => {
  const machine = new Machine();
  machine.register("w", { slots: 500, circuits: ["merkle", "range"] });
  const taskIds = Array.from({ length: 100 }, (_, at) => `t${at}`);
  const wide = {
    public_inputs: Array(4_000).fill("1".repeat(76)),
    input_bytes: 400_000,
    deadline: machine.time + 1,
  };
  for (const taskId of taskIds) machine.submit({ task_id: taskId, ...wide });
  expect([1, 2, 3].map(() => machine.grant("w", 100).length)).toEqual([10, 10, 0]);
  machine.submit({ task_id: "small", circuit: "range" });
  expect(machine.grant("w", 100)).toEqual(["small.1"]);
  expect(machine.apply({ type: "change-tasks", action: "cancel", task_ids: taskIds }).outcome).toMatchObject({
    changed: 10,
    skipped: 0,
  });
  expect(machine.grant("w", 100)).toHaveLength(10);
  machine.time++;
  machine.apply({ type: "advance-tasks", limit: 200 });
  expect(machine.coordinator.counts.tasks.expired).toBe(10);
});
