/** Tests the number of slots that an autoscaler is asked to provide, and the estimated time to finish. */
import { expect, test } from "vitest";
import type { SubmitTask } from "../../src/state-machine/index.ts";
import { Machine } from "./machine.ts";

const MINUTE = 60_000;
const TARGET_MS = 10 * MINUTE;

class Fleet extends Machine {
  #tasks = 0;

  add(count: number, fields: Partial<SubmitTask["task"]> = {}): this {
    for (let nth = 0; nth < count; nth++) this.submit({ task_id: `t${this.#tasks++}`, ...fields });
    return this;
  }

  /** Sets the usual proving time by completing one task in `ms` on a temporary worker. */
  usually(ms: number): this {
    this.add(1).register("first");
    const [leaseId = ""] = this.grant("first", 1);
    this.pass(ms);
    this.complete(leaseId, "first");
    this.apply({ type: "remove-worker", worker_id: "first" });
    return this;
  }

  get workload() {
    return this.coordinator.workloads(this.time, TARGET_MS).get("merkle");
  }

  get wanted(): number {
    return this.workload?.wanted_slots ?? 0;
  }
}

test("each due task counts as one slot until the usual proving time is known", () => {
  expect(new Fleet().wanted).toBe(0);
  expect(new Fleet().add(7).workload).toEqual({ wanted_slots: 7 });
});

test.each([
  { usual_ms: MINUTE, tasks: 100, wanted: 10 },
  { usual_ms: MINUTE, tasks: 101, wanted: 11 },
  { usual_ms: 50, tasks: 1, wanted: 1 },
  { usual_ms: 600 * MINUTE, tasks: 3, wanted: 3 },
])("$tasks tasks that take $usual_ms ms each need $wanted slots", ({ usual_ms, tasks, wanted }) => {
  expect(new Fleet().usually(usual_ms).add(tasks).wanted).toBe(wanted);
});

test("a paused circuit counts its running proofs, but not its waiting tasks", () => {
  const fleet = new Fleet().usually(MINUTE).add(100);
  fleet.register("w", { slots: 3 });
  fleet.grant("w", 3);
  expect(fleet.wanted).toBe(10);
  fleet.apply({ type: "pause-circuit", name: "merkle", registered: false, paused: true });
  expect(fleet.wanted).toBe(3);
});

test("a delayed task adds to the wanted slots as soon as its delay ends", () => {
  const fleet = new Fleet().add(2, { delay_ms: MINUTE });
  expect(fleet.wanted).toBe(0);
  fleet.time += MINUTE;
  expect(fleet.wanted).toBe(2);
  fleet.pass(0);
  expect(fleet.wanted).toBe(2);
});

test("a proof that takes far longer than usual adds a second slot for the queue", () => {
  const fleet = new Fleet().usually(MINUTE).add(2);
  fleet.register("w", { slots: 1 });
  fleet.grant("w", 1);
  expect(fleet.wanted).toBe(1);
  fleet.pass(TARGET_MS);
  expect(fleet.wanted).toBe(2);
});

test("prefetched leases don't count as running proofs, so they don't cause a scale-up", () => {
  const fleet = new Fleet().usually(1_000).add(20);
  const worker = { worker_id: "w", boot_id: "boot-1", circuits: ["merkle"], labels: {} };
  fleet.apply({ type: "register-worker", worker: { ...worker, max_concurrent_tasks: 7, prefetch: 6 } });
  expect(fleet.grant("w", 7).length).toBeGreaterThan(1);
  expect(fleet.wanted).toBe(1);
});

test("tasks that no online worker can take count as one slot in total", () => {
  const fleet = new Fleet().add(50, { requires: { gpu: "h100" } }).add(3);
  expect(fleet.wanted).toBe(4);
  fleet.register("small", { labels: { gpu: "t4" } });
  expect(fleet.wanted).toBe(4);
  fleet.register("large", { labels: { gpu: "h100" } });
  expect(fleet.wanted).toBe(53);
});

test("with no workers online, tasks without special requirements each count as a slot", () => {
  expect(new Fleet().add(5, { verified: false }).wanted).toBe(5);
});

test("twice-failed tasks count as one slot in total, and add none while workers are retrying them", () => {
  const fleet = new Fleet().add(20, { max_attempts: 10 });
  for (const [workerId, wanted] of [
    ["a", 20],
    ["b", 1],
  ] as const) {
    fleet.register(workerId, { slots: 20 });
    const leases = fleet.grant(workerId, 20);
    expect(leases).toHaveLength(20);
    fleet.pass(TARGET_MS);
    for (const leaseId of leases) fleet.fail(leaseId, workerId);
    fleet.apply({ type: "remove-worker", worker_id: workerId });
    fleet.pass(600 * MINUTE);
    expect(fleet.wanted).toBe(wanted);
  }
  fleet.register("c", { slots: 2 });
  const running = fleet.grant("c", 2).length;
  expect(running).toBeGreaterThan(0);
  expect(fleet.wanted).toBe(running);
});

/**
 * Returns a fleet in which workers with a bad machine image have failed 60 five-minute tasks twice each.
 * Those workers have since been replaced by a single repaired worker.
 */
function afterBadImage(): Fleet {
  const fleet = new Fleet().usually(5 * MINUTE).add(60);
  for (const workerId of ["a", "b"]) {
    fleet.register(workerId, { slots: 60 });
    for (const leaseId of fleet.grant(workerId, 60)) fleet.fail(leaseId, workerId);
    fleet.apply({ type: "remove-worker", worker_id: workerId });
    fleet.pass(MINUTE);
  }
  fleet.register("repaired", { slots: 1 });
  return fleet;
}

/** Has the repaired worker complete `proofs` tasks, and returns `wanted_slots` after each one. */
function prove(fleet: Fleet, proofs: number): number[] {
  return Array.from({ length: proofs }, () => {
    const [leaseId = ""] = fleet.grant("repaired", 1);
    fleet.pass(5 * MINUTE);
    fleet.complete(leaseId, "repaired");
    return fleet.wanted;
  });
}

test("after a repair, the slots wanted for twice-failed tasks double with each proof until they are back to normal", () => {
  const fleet = afterBadImage();
  expect(fleet.workload).toEqual({ wanted_slots: 1 });
  expect(prove(fleet, 10)).toEqual([2, 4, 8, 16, 28, 27, 27, 26, 26, 25]);
  fleet.coordinator.takeChanges();
  const restarted = new Machine(fleet.records).coordinator.workloads(fleet.time, TARGET_MS).get("merkle");
  expect(restarted).toEqual({ wanted_slots: 25, finish_ms: 250 * MINUTE });
  expect(fleet.add(40, { requires: { gpu: "h100" } }).wanted).toBe(25);
});

test("a new failure resets the slot doubling, unless its worker is known to fail every task", () => {
  const fleet = afterBadImage();
  const failOne = (): void => {
    fleet.fail(fleet.grant("old", 1)[0] ?? "", "old");
    fleet.pass(MINUTE);
  };
  fleet.register("old");
  prove(fleet, 2);
  failOne();
  expect(fleet.wanted).toBe(1);
  while (fleet.coordinator.failingWorkers === 0) failOne();
  expect(prove(fleet, 2)).toEqual([2, 4]);
  failOne();
  expect(fleet.wanted).toBe(4);
});

test("the estimated time to finish accounts for when each slot becomes free", () => {
  const fleet = new Fleet().usually(10 * MINUTE).add(5);
  expect(fleet.workload?.finish_ms).toBeUndefined();
  fleet.register("w", { slots: 2 });
  expect(fleet.workload?.finish_ms).toBe(30 * MINUTE);
  fleet.grant("w", 1);
  fleet.pass(4 * MINUTE);
  // The idle slot works through the queue from minute 0 to 20, and the busy one from minute 6 to 26.
  expect(fleet.workload?.finish_ms).toBe(26 * MINUTE);
});
