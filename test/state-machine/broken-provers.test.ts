/** Tests how queries report workers that fail one task after another. */
import { describe, expect, test } from "vitest";
import type { QueryResults } from "../../src/state-machine/index.ts";
import { Machine } from "./machine.ts";

class Fleet extends Machine {
  add(count: number, circuit = "merkle"): this {
    for (let nth = 0; nth < count; nth++) this.submit({ task_id: `t${this.log.length}`, circuit });
    return this;
  }

  /** Runs `count` one-second attempts on the worker, one at a time, each with the outcome `end`. */
  work(workerId: string, count: number, end: "proof" | "failure" | "final error"): this {
    for (let nth = 0; nth < count; nth++) {
      const [leaseId = ""] = this.grant(workerId, 1);
      expect(leaseId).not.toBe("");
      this.pass(1_000);
      if (end === "proof") this.complete(leaseId, workerId);
      else this.fail(leaseId, workerId, end === "failure");
    }
    return this;
  }

  workload(circuit = "merkle") {
    return this.coordinator.workloads(this.time, 60_000).get(circuit);
  }

  worker(workerId: string) {
    return this.coordinator.query({ type: "worker", worker_id: workerId }) as QueryResults["worker"];
  }
}

function fleetOf(...workerIds: readonly string[]): Fleet {
  const fleet = new Fleet().add(50);
  for (const workerId of workerIds) fleet.register(workerId, { slots: 1, circuits: ["merkle", "range"] });
  return fleet.work(workerIds[0] ?? "", 1, "proof");
}

describe("a circuit's estimated finish time", () => {
  test.each([
    ["failure", 2, 3],
    ["final error", 9, 1],
  ] as const)(
    "is replaced by the error if every attempt by the only prover ends in a %s",
    (end, few, more) => {
      const fleet = fleetOf("gpu").work("gpu", few, end);
      expect(fleet.workload()?.finish_ms).toBeGreaterThan(0);
      expect(fleet.work("gpu", more, end).workload()).toEqual({
        wanted_slots: expect.any(Number),
        broken: { worker_id: "gpu", error: "prover: out of memory" },
      });
      expect(fleet.add(1, "range").workload("range")?.broken).toBeUndefined();
      fleet.register("gpu", { slots: 1 });
      expect(fleet.work("gpu", 1, "proof").workload()?.finish_ms).toBeGreaterThan(0);
    },
  );

  test("ignores a broken prover if there is a healthy one", () => {
    const fleet = fleetOf("good", "broken").work("broken", 10, "final error");
    expect(fleet.workload()).toMatchObject({ finish_ms: 39_000 });
  });
});

test("a circuit's workers are broken once each has failed three of its tasks, whatever else they prove", () => {
  const fleet = new Fleet();
  const pools = ["a", "b"];
  for (const pool of pools) fleet.register(pool, { slots: 1, circuits: ["merkle", "range"] });
  /** Runs one attempt at a new task, and then cancels it, so that the next grant is for the next task. */
  function attempt(pool: string, circuit: string, end: "proof" | "failure"): void {
    const taskId = `t${fleet.log.length}`;
    fleet.add(1, circuit).work(pool, 1, end).apply({ type: "cancel-task", task_id: taskId });
  }
  function broken() {
    const taskId = `t${fleet.log.length}`;
    const found = fleet.add(1, "range").workload("range")?.broken;
    fleet.apply({ type: "cancel-task", task_id: taskId });
    return found;
  }
  for (const pool of ["a", "a", "a", "a", "b", "b", "b"]) {
    expect(broken()).toBeUndefined();
    attempt(pool, "range", "failure");
    attempt(pool, "merkle", "proof");
  }
  expect(broken()).toEqual({ worker_id: "a", error: "prover: out of memory" });
  attempt("b", "range", "proof");
  expect(broken()).toBeUndefined();
});

test("ten consecutive non-retryable errors flag a worker until its next proof, but don't pause it", () => {
  const fleet = fleetOf("gpu").work("gpu", 9, "final error");
  const flags = () => [fleet.coordinator.failingWorkers, fleet.worker("gpu")?.failing];
  expect(flags()).toEqual([0, undefined]);
  fleet.work("gpu", 1, "final error").register("gpu");
  expect(flags()).toMatchObject([1, { failures: 10, final_errors: 10, error: "prover: out of memory" }]);
  expect(fleet.worker("gpu")?.paused).toBeUndefined();
  fleet.work("gpu", 1, "proof").work("gpu", 9, "final error");
  expect(flags()).toEqual([0, undefined]);
});

test("filtering by pool name matches only that pool's tasks, even after its workers are removed", () => {
  const fleet = new Fleet().add(4);
  const ids = ["gpu", "gpu.merkle", "gpu.example.com", "gpu-2"];
  for (const workerId of ids) {
    fleet.register(workerId);
    fleet.work(workerId, 1, "final error");
  }
  const selected = () => {
    const filter = { worker_id: "gpu", limit: 10 };
    const listed = fleet.coordinator.query({ type: "tasks", ...filter }) as QueryResults["tasks"];
    const asked = { type: "changeable", action: "retry", cursor: "e4", ...filter } as const;
    const { items } = fleet.coordinator.query(asked) as QueryResults["changeable"];
    expect(items).toEqual(listed.items.map(({ task_id }) => task_id));
    return listed.items.map(({ worker_id, worker_outcome }) => `${worker_id} ${worker_outcome}`);
  };
  expect(selected()).toEqual(["gpu.merkle failed", "gpu failed"]);
  for (const workerId of ids) fleet.apply({ type: "remove-worker", worker_id: workerId });
  expect(selected()).toEqual(["gpu.merkle failed", "gpu failed"]);
});
