import { describe, expect, test } from "vitest";
import type { CommandBody, Records } from "../../src/state-machine/index.ts";
import { Deadlines } from "../../src/state-machine/scheduling/deadlines.ts";
import { PRIORITY_STEP_MS, WaitingQueue } from "../../src/state-machine/scheduling/task-queue.ts";
import { WorkerCapacity } from "../../src/state-machine/state/worker-capacity.ts";
import { createMemoryRecords } from "../support/memory-records.ts";
import { Machine } from "./machine.ts";

describe("a grant", () => {
  test("leases tasks by priority, and in order of arrival at equal priority", () => {
    const machine = new Machine();
    machine.register("w", { slots: 5 });
    machine.submit({ task_id: "a" });
    machine.submit({ task_id: "b", priority: 5 });
    machine.submit({ task_id: "c", priority: -5 });
    machine.submit({ task_id: "d", priority: 5 });
    expect(machine.grant("w", 3)).toEqual(["b.1", "d.1", "a.1"]);
    expect(machine.grant("w", 2)).toEqual(["c.1"]);
  });

  test("leases only tasks of the worker's circuits", () => {
    const machine = new Machine();
    machine.register("w", { slots: 5, circuits: ["range", "merkle"] });
    machine.register("none", { circuits: [] });
    machine.submit({ task_id: "a", circuit: "semaphore", priority: 9 });
    machine.submit({ task_id: "b", circuit: "range" });
    machine.submit({ task_id: "c", circuit: "merkle", priority: 1 });
    expect(machine.grant("none", 5)).toEqual([]);
    expect(machine.grant("w", 5)).toEqual(["c.1", "b.1"]);
  });

  test("never exceeds the worker's free slots", () => {
    const machine = new Machine();
    machine.register("w", { slots: 2 });
    for (let task = 0; task < 9; task++) machine.submit({ task_id: `t${task}` });
    expect(machine.grant("w", 1_000_000)).toHaveLength(2);
    expect(machine.coordinator.counts.capacity).toEqual({ total: 2, used: 2, available: 0 });
    machine.apply({ type: "start-leases", lease_ids: ["t0.1", "t1.1"] });
    for (const max of [1, 0, -1, Number.NaN]) expect(machine.grant("w", max)).toEqual([]);
  });

  test("resends leases that no heartbeat has listed, because the worker may not have received them", () => {
    const machine = new Machine();
    machine.register("w", { slots: 3 });
    for (const taskId of ["a", "b", "c", "d"]) machine.submit({ task_id: taskId });
    machine.grant("w", 1);
    machine.apply({ type: "start-leases", lease_ids: ["a.1"] });
    machine.time += 1;
    machine.grant("w", 1);
    // The worker thinks that it has two free slots, but the cluster counts only one.
    expect(machine.grant("w", 2)).toEqual(["b.1", "c.1"]);
    expect(machine.leases("w")).toEqual(["a.1", "b.1", "c.1"]);
    expect(machine.task("b").grants).toBe(1);
  });

  test("resends the newest unacknowledged leases, because the worker is probably proving the others", () => {
    const machine = new Machine();
    machine.register("w", { slots: 3 });
    for (const taskId of ["a", "b", "c"]) {
      machine.submit({ task_id: taskId });
      machine.grant("w", 1);
      machine.time += 1;
    }
    expect(machine.grant("w", 1)).toEqual(["c.1"]);
    expect(machine.grant("w", 2)).toEqual(["b.1", "c.1"]);
  });

  test("resends leases in their original order: by grant time, then by priority", () => {
    const machine = new Machine();
    machine.register("w", { slots: 3 });
    machine.submit({ task_id: "old" });
    machine.grant("w", 1);
    machine.time += 1;
    machine.submit({ task_id: "low" });
    machine.submit({ task_id: "high", priority: 9 });
    expect(machine.grant("w", 2)).toEqual(["high.1", "low.1"]);
    expect(machine.grant("w", 3)).toEqual(["old.1", "high.1", "low.1"]);
    machine.coordinator.takeChanges();
    const again = new Machine(machine.records);
    expect(again.leases("w")).toEqual(["old.1", "high.1", "low.1"]);
  });

  test("returns the same result for the same command id", () => {
    const machine = new Machine();
    machine.register("w", { slots: 2 });
    machine.submit({ task_id: "a" });
    const body = { type: "grant-leases", worker_id: "w", boot_id: "boot-1", max: 1, nonce: "" } as const;
    const first = machine.apply(body, "pull-1");
    machine.submit({ task_id: "b" });
    expect(machine.apply(body, "pull-1")).toEqual(first);
    expect(machine.leases("w")).toEqual(["a.1"]);
  });

  test("is rejected for an unknown or dead worker, and for a worker's previous process", () => {
    const machine = new Machine();
    const ask = () =>
      machine.apply({ type: "grant-leases", worker_id: "w", boot_id: "boot-1", max: 1, nonce: "" }).outcome;
    expect(ask()).toMatchObject({ type: "refused", code: "worker-unknown" });
    machine.register("w", { boot_id: "boot-2" });
    expect(ask()).toMatchObject({ type: "refused", code: "boot-superseded" });
    machine.register("w");
    machine.apply({ type: "set-worker-state", worker_id: "w", boot_id: "boot-1", state: "dead" });
    expect(ask()).toMatchObject({ type: "refused", code: "worker-unknown" });
  });

  test("makes a suspect worker active", () => {
    const machine = new Machine();
    machine.register("w");
    machine.apply({ type: "set-worker-state", worker_id: "w", boot_id: "boot-1", state: "suspect" });
    machine.grant("w", 1);
    expect(machine.coordinator.worker("w")?.state).toBe("active");
  });

  test("gives no new leases to a draining worker, but lets it keep its existing ones", () => {
    const machine = new Machine();
    machine.register("w");
    machine.submit({ task_id: "a" });
    machine.submit({ task_id: "b" });
    machine.grant("w", 1);
    machine.apply({ type: "drain-worker", worker_id: "w" });
    expect(machine.grant("w", 2)).toEqual([]);
    expect(machine.leases("w")).toEqual(["a.1"]);
    expect(machine.coordinator.counts.capacity).toEqual({ total: 1, used: 1, available: 0 });
    expect(machine.complete("a.1", "w", { next_max: 2 })).toMatchObject({ type: "completed", leases: [] });
  });
});

test("the state machine's time never goes backward, even if a new leader's clock is behind", () => {
  const machine = new Machine();
  machine.register("w");
  machine.submit({ task_id: "a", delay_ms: 1_000 });
  const due = machine.task("a").not_before ?? 0;
  machine.time = due;
  machine.submit({ task_id: "b" });
  machine.time = due - 60_000;
  expect(machine.grant("w", 2)).toEqual(["a.1", "b.1"]);
  expect(machine.task("a").attempts[0]?.granted_at).toBe(due);
});

test("a queue frees the memory of removed tasks", () => {
  const queue = new WaitingQueue(2, new WorkerCapacity());
  const machine = new Machine();
  for (let at = 0; at < 20_000; at++) {
    machine.submit({ task_id: `t${at}`, circuit: at % 2 === 0 ? "merkle" : "range" });
    const task = machine.task(`t${at}`);
    queue.add(at % 3 === 0 ? { ...task, not_before: at + 1_000 } : task, undefined, 0);
    if (at >= 10) queue.remove(`t${at - 10}`);
    expect(queue.size).toBeLessThanOrEqual(10 + 10 + 1_024 + 1);
  }
});

test("the number of records that a command touches does not grow with tasks, leases or workers", () => {
  let touched = 0;
  const records = createMemoryRecords();
  const counting: Records = {
    ...records,
    get: (table, key) => {
      touched++;
      return records.get(table, key);
    },
    put: (table, key, record) => {
      touched++;
      records.put(table, key, record);
    },
  };
  const machine = new Machine(counting);
  const limited = <Result>(act: () => Result): Result => {
    touched = 0;
    const result = act();
    expect(touched).toBeLessThanOrEqual(17);
    return result;
  };
  const workers = Array.from({ length: 500 }, (_, at) => `w${at}`);
  for (const workerId of workers) limited(() => machine.register(workerId));
  for (let at = 0; at < 5_000; at++) limited(() => machine.submit({ task_id: `t${at}` }));
  for (const workerId of workers) {
    const [leaseId = ""] = limited(() => machine.grant(workerId, 1));
    limited(() => machine.apply({ type: "start-leases", lease_ids: [leaseId] }));
    if (Number(workerId.slice(1)) % 2 === 0) limited(() => machine.fail(leaseId, workerId));
    else limited(() => machine.complete(leaseId, workerId, { next_max: 1 }));
    limited(() => machine.coordinator.grantable(workerId, "boot-1", 1, machine.time));
  }
  machine.register("full", { slots: 1_000 });
  machine.apply({
    type: "start-leases",
    lease_ids: [...machine.grant("full", 500), ...machine.grant("full", 500)],
  });
  limited(() => machine.coordinator.grantable("full", "boot-1", 1, machine.time));
});

test("a task is not leased early by a leader with a fast clock", () => {
  const machine = new Machine();
  machine.register("w");
  machine.submit({ task_id: "a", delay_ms: 1_000 });
  expect(machine.coordinator.grantable("w", "boot-1", 1, machine.time + 3_600_000)).toBe("yes");
  expect(machine.grant("w", 1)).toEqual([]);
  machine.time = machine.task("a").not_before ?? 0;
  expect(machine.grant("w", 1)).toEqual(["a.1"]);
});

describe("priority aging", () => {
  test("one point of priority equals one minute of waiting", () => {
    const machine = new Machine();
    machine.register("w", { slots: 9 });
    machine.submit({ task_id: "old", priority: -100 });
    machine.time += 200 * PRIORITY_STEP_MS - 1;
    machine.submit({ task_id: "in time", priority: 100 });
    machine.time += 1;
    machine.submit({ task_id: "equal", priority: 100 });
    machine.time += 1;
    machine.submit({ task_id: "late", priority: 100 });
    expect(machine.grant("w", 9)).toEqual(["in time.1", "old.1", "equal.1", "late.1"]);
  });

  test("a lowest-priority task is eventually leased, even if higher-priority tasks keep arriving", () => {
    const machine = new Machine();
    machine.register("w", { slots: 1 });
    machine.submit({ task_id: "lowest", priority: -100 });
    const began = machine.time;
    for (let at = 0; machine.task("lowest").status === "pending"; at++) {
      machine.submit({ task_id: `a${at}`, priority: 100 });
      machine.submit({ task_id: `b${at}`, priority: 100 });
      const [leaseId = ""] = machine.grant("w", 1);
      machine.complete(leaseId, "w");
      machine.time += 10 * PRIORITY_STEP_MS;
      if (machine.time - began > 10 ** 9) throw new Error("it starves");
    }
    // Tasks arrive twice as fast as they are served, and all that arrive in the first 200 minutes go ahead of
    // this one.
    expect(machine.time - began).toBeLessThanOrEqual(2 * 200 * PRIORITY_STEP_MS + 10 * PRIORITY_STEP_MS);
  });
});

describe("a log from before priority aging", () => {
  const minutes = (count: number) => count * PRIORITY_STEP_MS;

  /**
   * Submits tasks whose lease order depends on priority aging. Version 1 ignores waiting time, so it orders
   * them differently from later versions.
   */
  function old(machine: Machine): void {
    machine.submit({ task_id: "old" });
    machine.time += minutes(60);
    machine.submit({ task_id: "new", priority: 1 });
    machine.submit({ task_id: "newer", priority: 1 });
  }
  const grant = (machine: Machine, v: 1 | 2) =>
    machine.apply({
      v,
      type: "grant-leases",
      worker_id: "w",
      boot_id: "boot-1",
      max: 1,
      nonce: "",
    } as CommandBody).outcome;

  test("replays to its original leases, and the first newer grant enables aging", () => {
    const machine = new Machine();
    machine.v = 1;
    machine.register("w", { slots: 9 });
    old(machine);
    expect(grant(machine, 1)).toMatchObject({ leases: [{ task_id: "new" }] });
    machine.submit({ task_id: "newest", priority: 1 });
    expect(grant(machine, 2)).toMatchObject({ leases: [{ task_id: "old" }] });
    old(machine);
    machine.coordinator.takeChanges();
    const again = new Machine(machine.records);
    again.time = machine.time + minutes(60);
    again.log.push(...machine.log);
    again.submit({ task_id: "last", priority: 9 });
    expect(grant(again, 1)).toMatchObject({ leases: [{ task_id: "newer" }] });
  });
});

test("a grant skips a limited number of expired tasks, and never leases one", () => {
  const machine = new Machine();
  machine.register("w");
  for (let nth = 0; nth < 500; nth++) machine.submit({ task_id: `t${nth}`, deadline: machine.time + 1 });
  machine.submit({ task_id: "valid" });
  machine.time += 1;
  expect(machine.grant("w", 1)).toEqual([]);
  machine.pass(0);
  expect(machine.grant("w", 1)).toEqual(["valid.1"]);
});

test("current deadlines survive when replaced ones are purged", () => {
  const deadlines = new Deadlines();
  deadlines.add("first", 0);
  for (let at = 1; at <= 2_000; at++) deadlines.add("moving", at);
  expect([deadlines.overdue(1_999), deadlines.nextAfter(0)]).toEqual([["first"], 2_000]);
});
