/** Tests which worker gets to retry a failed task in state machine version 9. */
import { beforeEach, describe, expect, test } from "vitest";
import type { TaskView } from "../../../src/state-machine/index.ts";
import { AWAITS_IDLE_MS } from "../../../src/state-machine/legacy/failures.ts";
import { MachineOfRules9 as Machine } from "../machine.ts";

describe("a retry", () => {
  function failed(others: (machine: Machine) => void): Machine {
    const machine = new Machine();
    machine.register("w");
    machine.submit({ task_id: "a" });
    machine.grant("w", 1);
    machine.fail("a.1", "w");
    others(machine);
    machine.time = machine.task("a").not_before ?? 0;
    return machine;
  }

  test("goes to a different worker if one is available", () => {
    const machine = failed((it) => it.register("v"));
    machine.submit({ task_id: "b" });
    expect(machine.grant("w", 1)).toEqual(["b.1"]);
    expect(machine.coordinator.grantable("w", "boot-1", 1, machine.time)).toBe("no-task");
    expect(machine.grant("v", 1)).toEqual(["a.2"]);
  });

  test("is reserved for other workers only for a limited time", () => {
    const machine = failed((it) => it.register("v"));
    machine.pass(AWAITS_IDLE_MS - 1);
    expect(machine.grant("w", 1)).toEqual([]);
    machine.pass(1);
    expect(machine.grant("w", 1)).toEqual(["a.2"]);
  });

  test.each<[string, (machine: Machine) => void]>([
    ["there is no other", () => {}],
    ["the other has not the circuit", (it) => it.register("v", { circuits: ["range"] })],
    ["the other has no slot", (it) => it.register("v", { slots: 0 })],
    [
      "the other drains",
      (it) => {
        it.register("v");
        it.apply({ type: "drain-worker", worker_id: "v" });
      },
    ],
    [
      "the other is suspect",
      (it) => {
        it.register("v");
        it.apply({ type: "set-worker-state", worker_id: "v", boot_id: "boot-1", state: "suspect" });
      },
    ],
  ])("goes to the same worker when %s", (_why, others) => {
    const machine = failed(others);
    expect(machine.grant("w", 1)).toEqual(["a.2"]);
  });

  describe("with one attempt left, while the only other worker is busy", () => {
    let machine: Machine;
    beforeEach(() => {
      machine = new Machine();
      machine.register("busy", { slots: 1 });
      machine.submit({ task_id: "long" });
      machine.grant("busy", 1);
      machine.register("broken");
      machine.submit({ task_id: "a", max_attempts: 3 });
      for (const leaseId of ["a.1", "a.2"]) {
        expect(machine.grant("broken", 1)).toEqual([leaseId]);
        machine.fail(leaseId, "broken");
        machine.time = machine.task("a").not_before ?? 0;
      }
    });

    test("waits for the busy worker, so that a broken one can't fail the task", () => {
      machine.pass(48 * 3_600_000);
      expect(machine.grant("broken", 1)).toEqual([]);
      const next = machine.complete("long.1", "busy", { next_max: 1 });
      expect(next).toMatchObject({ leases: [{ lease_id: "a.3" }] });
    });

    test("isn't given to another worker whose last task failed", () => {
      machine.register("broken too");
      machine.submit({ task_id: "b", priority: 9, max_attempts: 1 });
      machine.fail(machine.grant("broken too", 1)[0] ?? "", "broken too");
      expect(machine.grant("broken too", 1)).toEqual([]);
      machine.register("new");
      expect(machine.grant("new", 1)).toEqual(["a.3"]);
    });

    test("doesn't delay new tasks, even if hundreds of such retries are waiting", () => {
      machine.register("broken", { slots: 500 });
      const taskIds = Array.from({ length: 500 }, (_, nth) => `bad-${nth}`);
      for (const taskId of taskIds) machine.submit({ task_id: taskId, max_attempts: 2 });
      for (const leaseId of machine.grant("broken", 500)) machine.fail(leaseId, "broken");
      machine.register("broken", { slots: 500, boot_id: "boot-2" });
      machine.time += 60_000;
      machine.submit({ task_id: "new" });
      expect(machine.grant("broken", 500, "boot-2")).toEqual(["new.1"]);
    });

    test("does not delay a task that another worker has lost", () => {
      machine.register("broken", { slots: 500 });
      const taskIds = Array.from({ length: 100 }, (_, nth) => `bad-${nth}`);
      for (const taskId of taskIds) machine.submit({ task_id: taskId, max_attempts: 2 });
      for (const leaseId of machine.grant("broken", 500)) machine.fail(leaseId, "broken");
      machine.register("gone");
      machine.submit({ task_id: "lost" });
      expect(machine.grant("gone", 2)).toEqual(["a.3", "lost.1"]);
      machine.apply({ type: "remove-worker", worker_id: "gone" });
      machine.register("broken", { boot_id: "boot-2" });
      machine.time += 60_000;
      expect(machine.grant("broken", 1, "boot-2")).toEqual(["lost.2"]);
    });

    test("goes to the same worker once half the time to its deadline has passed", () => {
      const deadline = machine.time + 1_800_000;
      machine.submit({ task_id: "urgent", max_attempts: 2, deadline });
      machine.fail(machine.grant("broken", 1)[0] ?? "", "broken");
      machine.pass(900_000 - 1);
      expect(machine.grant("broken", 1)).toEqual([]);
      machine.pass(1);
      expect(machine.grant("broken", 1)).toEqual(["urgent.2"]);
    });

    test("goes to the same worker immediately after a manual retry", () => {
      machine.apply({ type: "retry-task", task_id: "a" });
      expect(machine.grant("broken", 1)).toEqual(["a.3"]);
    });

    test("goes to the same worker as soon as the other one is unresponsive", () => {
      const set = (state: "suspect" | "active") =>
        machine.apply({ type: "set-worker-state", worker_id: "busy", boot_id: "boot-1", state });
      set("suspect");
      expect(machine.coordinator.grantable("broken", "boot-1", 1, machine.time)).toBe("yes");
      set("active");
      expect(machine.coordinator.grantable("broken", "boot-1", 1, machine.time)).toBe("no-task");
    });
  });

  test("goes to either worker when both have failed the task", () => {
    const machine = failed((it) => it.register("v"));
    machine.grant("v", 1);
    machine.fail("a.2", "v");
    machine.time = machine.task("a").not_before ?? 0;
    expect(machine.grant("v", 1)).toEqual(["a.3"]);
  });
});

test("a task reports when the worker that had two machine faults may retry it", () => {
  const machine = new Machine();
  machine.register("w");
  machine.submit({ task_id: "a" });
  for (const leaseId of ["a.1", "a.2"]) {
    machine.pass(10_000);
    expect(machine.grant("w", 1)).toEqual([leaseId]);
    machine.pass(1_000);
    machine.apply({
      type: "fail-lease",
      lease_id: leaseId,
      worker_id: "w",
      error_code: "prover",
      message: "",
      retryable: true,
      cause: "machine",
    });
  }
  const { waiting } = machine.coordinator.query({ type: "task", task_id: "a" }) as TaskView;
  expect(waiting?.for).toBe("retry");
  machine.pass((waiting?.until ?? 0) - machine.time - 1);
  expect(machine.grant("w", 1)).toEqual([]);
  machine.pass(1);
  expect(machine.grant("w", 1)).toEqual(["a.3"]);
});
