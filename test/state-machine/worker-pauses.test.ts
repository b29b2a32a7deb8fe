/** Tests which failures pause a worker, and what that pause delays. */
import { expect, test } from "vitest";
import { RULE } from "../../src/state-machine/rules.ts";
import { Machine } from "./machine.ts";

const NOW = RULE.sparesProvingWorkers;

test.each([
  ["one task during a proof", false, NOW, "proving", 1],
  ["one task during a proof, before the upgrade is finalized", true, NOW - 1, "proving", 1],
  ["one task while nothing is being proved", true, NOW, "fetching", 1],
  ["two tasks during a proof", true, NOW, "proving", 2],
] as const)("the repeated failures of %s pause the worker: %s", (_, pauses, v, phase, tasks) => {
  const machine = Object.assign(new Machine(), { v });
  const abilities = { capabilities: ["phases"], circuits: ["c"], labels: {} };
  const worker = { worker_id: "w", boot_id: "boot-1", max_concurrent_tasks: 3, ...abilities };
  machine.apply({ type: "register-worker", worker });
  machine.submit({ task_id: "long", circuit: "c" });
  for (const leaseId of machine.grant("w", 1))
    machine.apply({ type: "start-leases", lease_ids: [leaseId], reports: [{ lease_id: leaseId, phase }] });
  for (let nth = 0; nth < tasks; nth++) machine.submit({ task_id: `crashes-${nth}`, circuit: "c" });
  const failure = {
    worker_id: "w",
    error_code: "exit-1",
    message: "",
    retryable: true,
    cause: "machine",
  } as const;
  for (let round = 0; round < 12; round++) {
    for (const leaseId of machine.grant("w", 2))
      machine.apply({ type: "fail-lease", lease_id: leaseId, ...failure });
    machine.pass(120_000);
  }
  expect(machine.task("crashes-0").grants).toBeGreaterThanOrEqual(5);
  expect(machine.coordinator.workerRecord("w")?.paused_until !== undefined).toBe(pauses);
});

test("a pause that one crashing task has caused doesn't delay a valid task, whose proof ends the pause", () => {
  const machine = new Machine();
  const abilities = { capabilities: ["phases"], circuits: ["c"], labels: {} };
  const worker = { worker_id: "w", boot_id: "boot-1", max_concurrent_tasks: 2, prefetch: 1, ...abilities };
  machine.apply({ type: "register-worker", worker });
  machine.submit({ task_id: "crashes", circuit: "c" });
  const failure = { worker_id: "w", error_code: "exit-1", message: "", retryable: true } as const;
  for (let round = 0; round < 30; round++) {
    machine.pass(120_000);
    for (const leaseId of machine.grant("w", 2))
      machine.apply({ type: "fail-lease", lease_id: leaseId, ...failure, cause: "machine" });
  }
  const pausedUntil = () => machine.coordinator.workerRecord("w")?.paused_until;
  expect(pausedUntil()).toBeGreaterThan(machine.time + 1_000);

  machine.submit({ task_id: "valid", circuit: "c" });
  expect(machine.grant("w", 2)).toEqual(["valid.1"]);
  machine.complete("valid.1", "w");
  expect([machine.task("valid").status, pausedUntil()]).toEqual(["completed", undefined]);
});
