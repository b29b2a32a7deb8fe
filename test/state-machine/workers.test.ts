import { describe, expect, test } from "vitest";
import { WORKERS_MAX } from "../../src/state-machine/apply/workers.ts";
import { RULES_VERSION } from "../../src/state-machine/index.ts";
import { Machine, TABLES } from "./machine.ts";

function withLease(): Machine {
  const machine = new Machine();
  machine.register("w");
  machine.submit({ task_id: "a" });
  machine.grant("w", 1);
  return machine;
}

const setState = (machine: Machine, state: "active" | "suspect" | "dead", bootId = "boot-1") =>
  machine.apply({ type: "set-worker-state", worker_id: "w", boot_id: bootId, state });

describe("re-registering a worker", () => {
  test("updates it and returns its leases if the boot ID is the same", () => {
    const machine = withLease();
    machine.apply({ type: "drain-worker", worker_id: "w" });
    expect(machine.register("w", { slots: 7 })).toMatchObject({
      type: "registered",
      created: false,
      leases: [{ lease_id: "a.1", input: { leaves: ["a"] } }],
    });
    expect(machine.coordinator.worker("w")).toMatchObject({
      max_concurrent_tasks: 7,
      draining: true,
      leases: ["a.1"],
    });
  });

  test("marks its leases as lost, without using an attempt, if the boot ID is new", () => {
    const machine = withLease();
    machine.apply({ type: "drain-worker", worker_id: "w" });
    expect(machine.register("w", { boot_id: "boot-2" })).toMatchObject({ created: false, leases: [] });
    expect(machine.task("a")).toMatchObject({ status: "pending", attempts_spent: 0, losses: 1 });
    expect(machine.coordinator.worker("w")).toMatchObject({ draining: false, leases: [] });
    expect(machine.coordinator.workerRecord("w")?.boot_id).toBe("boot-2");
  });

  test("reactivates it if it was dead or suspect", () => {
    const machine = new Machine();
    machine.register("w");
    for (const state of ["suspect", "dead"] as const) {
      setState(machine, state);
      machine.register("w");
      expect(machine.coordinator.worker("w")?.state).toBe("active");
    }
  });

  test("keeps its leases even if it now has fewer slots, but grants no more until a slot is free", () => {
    const machine = new Machine();
    machine.register("w", { slots: 3 });
    for (const taskId of ["a", "b", "c", "d"]) machine.submit({ task_id: taskId });
    machine.grant("w", 3);
    machine.register("w", { slots: 1 });
    expect(machine.leases("w")).toHaveLength(3);
    expect(machine.coordinator.counts.capacity).toEqual({ total: 3, used: 3, available: 0 });
    machine.complete("a.1", "w");
    expect(machine.complete("b.1", "w", { next_max: 1 })).toMatchObject({ leases: [{ lease_id: "c.1" }] });
    expect(machine.task("d").status).toBe("pending");
  });
});

describe("worker states", () => {
  test("a worker loses all its leases when it is marked as dead", () => {
    const machine = withLease();
    setState(machine, "suspect");
    expect(machine.leases("w")).toEqual(["a.1"]);
    expect(machine.coordinator.counts).toMatchObject({
      workers: { total: 1, active: 0, suspect: 1, dead: 0 },
      capacity: { total: 2, used: 1, available: 1 },
    });
    setState(machine, "dead");
    expect(machine.task("a")).toMatchObject({
      status: "pending",
      losses: 1,
      attempts: [{ outcome: "worker-lost" }],
    });
    expect(machine.coordinator.counts).toMatchObject({
      workers: { total: 1, active: 0, suspect: 0, dead: 1 },
      capacity: { total: 0, used: 0, available: 0 },
      assignments_failed: 1,
    });
  });

  test("a state change for an earlier boot ID is ignored", () => {
    const machine = withLease();
    machine.register("w", { boot_id: "boot-2" });
    setState(machine, "dead", "boot-1");
    expect(machine.coordinator.worker("w")?.state).toBe("active");
  });

  test("a dead worker stays dead until it registers again", () => {
    const machine = withLease();
    setState(machine, "dead");
    setState(machine, "active");
    expect(machine.coordinator.worker("w")?.state).toBe("dead");
  });
});

test("removing a worker ends its leases without counting a loss, and deletes it", () => {
  const machine = withLease();
  machine.apply({ type: "remove-worker", worker_id: "w" });
  expect(machine.task("a")).toMatchObject({
    status: "pending",
    losses: 0,
    attempts: [{ outcome: "released" }],
  });
  expect(machine.coordinator.workers()).toEqual([]);
  expect(machine.coordinator.counts).toMatchObject({ tasks_assigned: {}, tasks_assigned_before: 1 });
  for (const type of ["remove-worker", "drain-worker"] as const) {
    expect(machine.apply({ type, worker_id: "w" }).outcome).toMatchObject({ code: "worker-unknown" });
  }
  expect(machine.complete("a.1", "w")).toMatchObject({ type: "completed", accepted_late: true });
});

test("counters do not change when workers are removed or the state machine restarts", () => {
  const machine = withLease();
  machine.apply({ type: "remove-worker", worker_id: "w" });
  machine.register("w");
  machine.grant("w", 1);
  machine.apply({ type: "drain-worker", worker_id: "unknown" }, "refused");
  machine.apply({ type: "drain-worker", worker_id: "unknown" }, "refused");
  machine.coordinator.takeChanges();
  for (const { coordinator } of [machine, new Machine(machine.records)]) {
    expect(coordinator.counts).toMatchObject({
      tasks_assigned: { w: 1 },
      tasks_assigned_before: 1,
      commands_refused: 1,
    });
  }
});

test("records stay small with 10,000 long-named workers, and further registrations are rejected", () => {
  const machine = new Machine();
  const nameOf = (nth: number) => `${"w".repeat(120)}-${nth}`;
  for (let nth = 0; nth < WORKERS_MAX; nth++) {
    machine.register(nameOf(nth));
    machine.submit({ task_id: `task-${nth}` });
    expect(machine.grant(nameOf(nth), 1)).toHaveLength(1);
  }
  machine.coordinator.takeChanges();
  for (const table of TABLES)
    for (const [, record] of machine.records.live(table))
      expect(JSON.stringify(record).length).toBeLessThan(50_000);
  const registration = (workerId: string) =>
    ({
      v: RULES_VERSION,
      id: workerId,
      type: "register-worker",
      worker: { worker_id: workerId, boot_id: "b", max_concurrent_tasks: 1, circuits: [], labels: {} },
    }) as const;
  const unlimited = { tasks: 1e9, bytes: 1e9 };
  expect(machine.coordinator.backlogRefusal(registration("one more"), unlimited)).toMatch(/10000 workers/);
  expect(machine.coordinator.backlogRefusal(registration(nameOf(0)), unlimited)).toBeUndefined();
});

describe("a worker's lease counters", () => {
  const countsOf = ({ coordinator }: Machine) => {
    const { leases_granted, leases_completed, leases_failed } = coordinator.worker("w") ?? {};
    return { leases_granted, leases_completed, leases_failed };
  };

  test("track completed and failed leases, including those lost when the worker restarts or dies", () => {
    const machine = new Machine();
    machine.register("w", { slots: 5 });
    for (const taskId of ["a", "b", "c", "d", "e"]) machine.submit({ task_id: taskId });
    const [a = "", b = "", c = ""] = machine.grant("w", 4);
    machine.complete(a, "w");
    machine.complete(a, "w");
    machine.fail(b, "w");
    machine.apply({ type: "release-lease", lease_id: c, worker_id: "w" });
    expect(countsOf(machine)).toEqual({ leases_granted: 4, leases_completed: 1, leases_failed: 1 });
    machine.register("w", { boot_id: "boot-2" });
    expect(countsOf(machine)).toEqual({ leases_granted: 4, leases_completed: 1, leases_failed: 2 });
    machine.grant("w", 1, "boot-2");
    setState(machine, "dead", "boot-2");
    const expected = { leases_granted: 5, leases_completed: 1, leases_failed: 3 };
    expect(countsOf(machine)).toEqual(expected);
    machine.coordinator.takeChanges();
    expect(countsOf(new Machine(machine.records))).toEqual(expected);
  });

  test("move a lost lease from failed to completed if its proof is accepted late", () => {
    const machine = withLease();
    machine.apply({ type: "expire-lease", lease_id: "a.1", reason: "missing" });
    expect(countsOf(machine)).toEqual({ leases_granted: 1, leases_failed: 1 });
    machine.complete("a.1", "w");
    expect(countsOf(machine)).toEqual({ leases_granted: 1, leases_completed: 1, leases_failed: 0 });
  });

  test("omit completions and failures before state machine version 7, to match older replicas", () => {
    const machine = new Machine();
    machine.v = 6;
    machine.register("w");
    for (const taskId of ["a", "b", "c", "d"]) machine.submit({ task_id: taskId });
    machine.grant("w", 2);
    machine.complete("a.1", "w");
    machine.fail("b.1", "w");
    expect(countsOf(machine)).toEqual({ leases_granted: 2 });
    machine.v = 7;
    machine.grant("w", 2);
    machine.complete("c.1", "w");
    machine.fail("d.1", "w");
    expect(countsOf(machine)).toEqual({ leases_granted: 4, leases_completed: 1, leases_failed: 1 });
  });
});

test("lease counts that an older version kept in the meta record are migrated to the workers", () => {
  const machine = withLease();
  machine.coordinator.takeChanges();
  const { records } = machine;
  const [, meta] = [...records.live("meta")][0] ?? [];
  const [, worker] = [...records.live("workers")][0] ?? [];
  if (!meta || !worker) throw new Error("nothing was stored");
  const { leases_granted: _, ...older } = worker;
  records.put("workers", "w", older);
  records.put("meta", "meta", { ...meta, tasks_assigned: { w: 7 } });
  const again = new Machine(records);
  expect(again.coordinator.counts.tasks_assigned).toEqual({ w: 7 });
  again.coordinator.takeChanges();
  expect(new Machine(records).coordinator.counts.tasks_assigned).toEqual({ w: 7 });
});

test("names such as __proto__ are valid", () => {
  const machine = new Machine();
  machine.register("__proto__");
  machine.submit({ task_id: "constructor", content_hash: "__proto__" });
  expect(machine.grant("__proto__", 1)).toEqual(["constructor.1"]);
  expect(Object.entries(machine.coordinator.counts.tasks_assigned)).toEqual([["__proto__", 1]]);
  machine.coordinator.takeChanges();
  const again = new Machine(machine.records);
  expect(Object.entries(again.coordinator.counts.tasks_assigned)).toEqual([["__proto__", 1]]);
});

test("exceeding 10,000 workers evicts only dead ones", () => {
  const machine = new Machine();
  const name = (at: number) => `w${String(at).padStart(5, "0")}`;
  for (let at = 0; at < WORKERS_MAX; at++) machine.register(name(at), { slots: 1 });
  for (let at = 0; at < 10; at++) {
    const body = { type: "set-worker-state", worker_id: name(at), boot_id: "boot-1", state: "dead" } as const;
    machine.apply(body);
  }
  machine.register("one more");
  expect(machine.coordinator.counts.workers).toEqual({
    total: WORKERS_MAX - 9,
    active: WORKERS_MAX - 9,
    suspect: 0,
    dead: 0,
  });
});

describe("a worker that is lost while it drains", () => {
  function preempt(machine: Machine): string {
    machine.register("w", { boot_id: "boot-2" });
    machine.register("w");
    const [leaseId = ""] = machine.grant("w", 1);
    machine.apply({ type: "drain-worker", worker_id: "w" });
    setState(machine, "dead");
    return leaseId;
  }

  function crash(machine: Machine): void {
    machine.register("w", { boot_id: "boot-2" });
    machine.register("w");
    machine.pass(3_600_000);
    expect(machine.grant("w", 1)).toHaveLength(1);
    setState(machine, "dead");
  }

  test.each([
    [10, "pending"],
    [9, "failed"],
  ])("in state machine version %i, the task is %s after this happens ten times", (rules, status) => {
    const machine = new Machine();
    machine.v = rules;
    machine.submit({ task_id: "a" });
    for (let nth = 0; nth < 10; nth++) preempt(machine);
    expect(machine.task("a")).toMatchObject({ status, attempts_spent: 0, losses: 10 });
  });

  test("doesn't count toward the task's limit of ten lost workers", () => {
    const machine = new Machine();
    machine.submit({ task_id: "a" });
    for (let nth = 0; nth < 3; nth++) preempt(machine);
    for (let nth = 0; nth < 9; nth++) crash(machine);
    expect(machine.task("a").status).toBe("pending");
    crash(machine);
    expect(machine.task("a").status).toBe("failed");
  });

  test("resumes its lease if it returns", () => {
    const machine = new Machine();
    machine.submit({ task_id: "a" });
    const leaseId = preempt(machine);
    machine.register("w");
    machine.apply({ type: "start-leases", lease_ids: [leaseId] });
    expect(machine.task("a")).toMatchObject({ status: "in_progress", losses: 0 });
  });
});

// A restarted replica loads its workers in another order than the one in which they registered.
test.for(["lost", "draining", "unable"])("a waiting task names the same %s worker in any order", (reason) => {
  const named = ["abc", "cab", "bca"].map((order) => {
    const machine = new Machine();
    machine.submit({ task_id: "t" });
    for (const workerId of order) {
      const ids = { worker_id: workerId, boot_id: "boot-1" };
      const offer = reason === "unable" ? { circuits: [], problems: [{ reason: "disk full" }] } : {};
      const worker = { ...ids, max_concurrent_tasks: 1, circuits: ["merkle"], labels: {}, ...offer };
      machine.apply({ type: "register-worker", worker });
      if (reason === "lost") machine.apply({ type: "set-worker-state", ...ids, state: "dead" });
      if (reason === "draining") machine.apply({ type: "drain-worker", worker_id: workerId });
    }
    return machine.coordinator.query({ type: "task", task_id: "t" });
  });
  expect(named).toMatchObject(Array(3).fill({ waiting: { [reason]: "a" } }));
});
