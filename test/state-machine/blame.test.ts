/** Tests what the state machine remembers in order to blame the right party for failed tasks. */
import { expect, test } from "vitest";
import { isFlagged } from "../../src/api/failing-worker.ts";
import { renderWorker } from "../../src/api/render.ts";
import { WorkerLiveness } from "../../src/replica/leader/worker-liveness.ts";
import { RULE } from "../../src/state-machine/rules.ts";
import { Machine, START } from "./machine.ts";

function rejectInputs(machine: Machine, count: number): void {
  for (let nth = 0; nth < count; nth++) {
    machine.submit({ task_id: `bad-${nth}` });
    failNext(machine, "invalid-input");
  }
}

function withCircuit(): Machine {
  const machine = new Machine();
  machine.apply({
    type: "put-circuit",
    circuit: { name: "merkle", vk_hash: "hash", digest: "digest" },
    definition: { system: "groth16", verifying_key: {} },
  });
  return machine;
}

function failNext(machine: Machine, code: string): void {
  const [leaseId = ""] = machine.grant("w", 1);
  const failure = { error_code: code, message: "no", retryable: false };
  machine.apply({ type: "fail-lease", lease_id: leaseId, worker_id: "w", ...failure });
}

function proveAndDelete(machine: Machine, taskId: string): void {
  machine.submit({ task_id: taskId });
  const [leaseId = ""] = machine.grant("w", 1);
  machine.complete(leaseId, "w");
  machine.apply({ type: "delete-task", task_id: taskId });
  expect(machine.coordinator.task(taskId)).toBeUndefined();
}

test.each([1, 90])(
  "a proof %i minutes after a mismatch ends the finding, even if it is deleted",
  (minutes) => {
    const machine = withCircuit();
    machine.register("w");
    proveAndDelete(machine, "earlier");
    machine.submit({ task_id: "mismatched" });
    failNext(machine, "wasm-mismatch");
    machine.pass(minutes * 60_000);
    expect(machine.coordinator.failingCircuits(machine.time)).toEqual(["merkle"]);
    proveAndDelete(machine, "later");
    expect(machine.coordinator.failingCircuits(machine.time)).toEqual([]);
  },
);

test("a retried task's mismatch is a finding at once", () => {
  const machine = withCircuit();
  machine.register("w");
  machine.submit({ task_id: "retried" });
  failNext(machine, "witness-failed");
  expect(machine.coordinator.failingCircuits(machine.time)).toEqual([]);
  machine.apply({ type: "retry-task", task_id: "retried" });
  failNext(machine, "wasm-mismatch");
  expect(machine.coordinator.failingCircuits(machine.time)).toEqual(["merkle"]);
});

test("a circuit whose only proof loaded a key days ago isn't blamed for bad inputs", () => {
  const machine = withCircuit();
  const worker = { worker_id: "w", boot_id: "boot-1", circuits: ["merkle"], labels: {} };
  machine.apply({
    type: "register-worker",
    worker: { ...worker, max_concurrent_tasks: 1, capabilities: ["phases"] },
  });
  machine.submit({ task_id: "good" });
  const [leaseId = ""] = machine.grant("w", 1);
  const leases = [{ lease_id: leaseId, phase: "proving" as const, load_allowance_ms: 60_000 }];
  const leader = new WorkerLiveness(machine.coordinator, 3_600_000, START);
  const response = leader.heartbeat({ ...worker, leases }, machine.time);
  for (const command of "propose" in response ? response.propose : []) machine.apply(command);
  machine.complete(leaseId, "w");
  machine.pass(3 * 86_400_000);
  rejectInputs(machine, 25);
  expect(machine.coordinator.failingCircuits(machine.time)).toEqual([]);
});

test.each([
  [RULE.remembersFinalErrors - 1, undefined],
  [RULE.remembersFinalErrors, { circuit: "merkle", blames: "input" }],
])("under rules %i, a worker's record keeps %o of its last final error", (rules, kept) => {
  const machine = new Machine();
  machine.v = rules;
  machine.register("w");
  rejectInputs(machine, 1);
  machine.register("w");
  expect(machine.records.get("workers", "w")?.last_final).toEqual(kept);
});

test("a worker isn't shown as failing because of deferred mismatches", () => {
  const machine = new Machine();
  machine.register("w");
  for (let nth = 0; nth < 12; nth++) {
    machine.submit({ task_id: `t${nth}` });
    const [leaseId = ""] = machine.grant("w", 1);
    const failure = { error_code: "mismatch-deferred", message: "no", retryable: true };
    machine.apply({ type: "fail-lease", lease_id: leaseId, worker_id: "w", cause: "machine", ...failure });
  }
  const workers = machine.coordinator.workers().map(renderWorker);
  expect(workers).toMatchObject([{ failing: { failures: 12, blames: "circuit" } }]);
  expect(workers.map(isFlagged)).toEqual([false]);
  expect(machine.coordinator.brokenWorkers(machine.time)).toEqual([]);
});
