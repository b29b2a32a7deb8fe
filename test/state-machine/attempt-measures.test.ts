/**
 * Tests the measurements that the cluster stores from workers: peak memory, the extra time allowed for
 * loading a key, and a circuit's usual proving time.
 */
import { describe, expect, test } from "vitest";
import { WorkerLiveness } from "../../src/replica/leader/worker-liveness.ts";
import { RULES_VERSION } from "../../src/state-machine/index.ts";
import { Machine, START } from "./machine.ts";

function fleet(v = RULES_VERSION) {
  const machine = new Machine();
  machine.v = v;
  const worker = { worker_id: "w", boot_id: "boot-1", circuits: ["merkle"], labels: {} };
  machine.apply({
    type: "register-worker",
    worker: { ...worker, max_concurrent_tasks: 1, capabilities: ["phases"] },
  });
  const leader = new WorkerLiveness(machine.coordinator, 3_600_000, START);
  function heartbeat(leaseId: string, loadAllowanceMs?: number) {
    const leases = [
      {
        lease_id: leaseId,
        phase: "proving" as const,
        ...(loadAllowanceMs && { load_allowance_ms: loadAllowanceMs }),
      },
    ];
    const response = leader.heartbeat({ ...worker, leases }, machine.time);
    const proposed = "propose" in response ? response.propose : [];
    for (const command of proposed) machine.apply(command);
    return proposed;
  }
  function begin(taskId: string, loadAllowanceMs?: number) {
    machine.submit({ task_id: taskId, max_runtime_ms: 5_000 });
    const [leaseId = ""] = machine.grant("w", 1);
    heartbeat(leaseId, loadAllowanceMs);
    return { lease_id: leaseId, worker_id: "w" };
  }
  const usual = () => machine.coordinator.leases.running()("merkle").usual_ms;
  return { machine, begin, heartbeat, usual };
}

describe("an attempt that loads a proving key", () => {
  test("has its time limit extended by the load allowance, which later heartbeats can't raise", () => {
    const { machine, begin, heartbeat } = fleet();
    const { lease_id } = begin("a", 60_000);
    expect(heartbeat(lease_id, 90_000)).toEqual([]);
    expect(machine.coordinator.leases.deadlines.nextAfter(START)).toBe(START + 65_000);
    machine.apply({ type: "expire-lease", lease_id, reason: "timed-out" });
    expect(machine.task("a").error).toBe(
      "timed-out: not finished within 5000 ms, and 60000 ms to load the key",
    );
  });

  test("gets no allowance in state machine version 9, and its heartbeats add no log entries", () => {
    const { machine, begin, heartbeat } = fleet(9);
    expect(heartbeat(begin("a", 60_000).lease_id, 60_000)).toEqual([]);
    expect(machine.coordinator.leases.deadlines.nextAfter(START)).toBe(START + 5_000);
  });
});

test("the usual proving time excludes failed attempts and those that had to load a proving key", () => {
  const { machine, begin, usual } = fleet();
  const loading = begin("a", 60_000);
  machine.pass(40_000);
  machine.complete(loading.lease_id, "w");
  expect(usual()).toBeUndefined();
  const plain = begin("b");
  machine.pass(2_000);
  machine.complete(plain.lease_id, "w");
  machine.fail(begin("c").lease_id, "w", false);
  expect(usual()).toBe(2_000);
});

test("the usual proving time survives an upgrade from state machine version 9", () => {
  const { machine, begin, usual } = fleet(9);
  const { lease_id } = begin("a");
  machine.pass(2_000);
  machine.complete(lease_id, "w");
  machine.v = RULES_VERSION;
  machine.fail(begin("b").lease_id, "w", false);
  expect(usual()).toBe(2_000);
});

test.each([
  { type: "complete-lease", proof: {}, proof_digest: "p" },
  { type: "reject-proof", reason: "wrong" },
  { type: "fail-lease", error_code: "exit-2", message: "", retryable: true },
] as const)("$type records the peak memory, except in state machine version 9", (end) => {
  const recorded = [RULES_VERSION, 9].map((v) => {
    const { machine, begin } = fleet(v);
    machine.apply({ ...end, ...begin("a"), peak_memory_bytes: 7e10 });
    return machine.task("a").attempts[0]?.peak_memory_bytes;
  });
  expect(recorded).toEqual([7e10, undefined]);
});
