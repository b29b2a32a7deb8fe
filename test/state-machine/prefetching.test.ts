/**
 * Tests scheduling for workers that report lease phases: prefetching, time limits, and preferring a circuit
 * whose proving key is already loaded.
 */
import { expect, test } from "vitest";
import type { LeasePhase, TaskView } from "../../src/state-machine/index.ts";
import { RULE } from "../../src/state-machine/rules.ts";
import { LEAD_FACTOR } from "../../src/state-machine/scheduling/fair-share.ts";
import { Machine, putCircuit } from "./machine.ts";

function join(machine: Machine, workerId: string, circuits = ["merkle"]): void {
  const places = { max_concurrent_tasks: 2, prefetch: 1, capabilities: ["phases"] };
  machine.apply({
    type: "register-worker",
    worker: { worker_id: workerId, boot_id: "boot-1", circuits, labels: {}, ...places },
  });
}

function report(machine: Machine, leaseId: string, phase: LeasePhase, note?: string): void {
  machine.apply({
    type: "start-leases",
    lease_ids: [leaseId],
    reports: [{ lease_id: leaseId, phase, ...(note && { note }) }],
  });
}

/** Returns a state machine whose worker is proving `a` and has prefetched `b`. */
function prefetched(machine = new Machine()): Machine {
  join(machine, "w");
  for (const taskId of ["a", "b"]) machine.submit({ task_id: taskId, max_runtime_ms: 33_000 });
  machine.grant("w", 2);
  report(machine, "a.1", "proving");
  report(machine, "b.1", "waiting");
  return machine;
}

const shown = (machine: Machine, taskId: string) =>
  machine.coordinator.query({ type: "task", task_id: taskId }) as TaskView;

test("the time limit applies only while a task is being proved", () => {
  const machine = prefetched();
  machine.pass(20_000);
  report(machine, "a.1", "delivering", "the store is full");
  report(machine, "b.1", "proving");
  expect(shown(machine, "a").waiting).toEqual({ for: "delivery", note: "the store is full" });
  const overdue = [32_999, 33_000].map((ms) =>
    machine.coordinator.leases.deadlines.overdue(machine.time + ms),
  );
  expect(overdue).toEqual([[], ["b.1"]]);
});

test("deliveries and prefetch capacity don't count as slots", () => {
  const machine = prefetched();
  machine.submit({ task_id: "c" });
  report(machine, "a.1", "delivering");
  expect(machine.grant("w", 1)).toEqual(["c.1"]);
  expect(machine.coordinator.counts.circuits).toMatchObject([{ slots: 1, leased: 3 }]);
});

test("an idle worker takes over a prefetched task, which moves back only if the first worker can start it", () => {
  const machine = prefetched();
  join(machine, "idle");
  expect(machine.coordinator.grantable("idle", "boot-1", 2, machine.time)).toBe("yes");
  expect(machine.grant("idle", 2)).toEqual(["b.2"]);
  expect(machine.task("b")).toMatchObject({ attempts_spent: 0, losses: 0 });
  report(machine, "b.2", "waiting");
  machine.complete("a.1", "w");
  expect([machine.grant("w", 1), machine.grant("w", 2)]).toEqual([[], ["b.3"]]);
});

test("a task isn't passed around forever between workers that never start it", () => {
  const machine = prefetched();
  join(machine, "other");
  machine.complete("a.1", "w");
  for (let nth = 0; nth < 100; nth++)
    for (const leaseId of machine.grant(nth % 2 ? "w" : "other", 2)) report(machine, leaseId, "waiting");
  expect(machine.task("b").grants).toBe(16);
});

test("time spent waiting for a slot doesn't lengthen the backoff after a failure", () => {
  const machine = new Machine();
  join(machine, "w");
  machine.submit({ task_id: "t" });
  for (const leaseId of ["t.1", "t.2", "t.3"]) {
    expect(machine.grant("w", 1)).toEqual([leaseId]);
    report(machine, leaseId, "waiting");
    machine.pass(3_600_000);
    const failure = { error_code: "download", message: "m", retryable: true, cause: "transient" } as const;
    machine.apply({ type: "fail-lease", lease_id: leaseId, worker_id: "w", ...failure });
    machine.pass(60_000);
  }
});

test("a worker prefetches only if enough tasks remain for idle workers", () => {
  const machine = new Machine();
  for (const workerId of ["u", "v", "w"]) join(machine, workerId);
  for (const taskId of ["a", "b", "c", "d"]) machine.submit({ task_id: taskId });
  expect(["u", "v", "w"].map((workerId) => machine.grant(workerId, 2).length)).toEqual([2, 1, 1]);
});

test("pausing a circuit reclaims its leased tasks that haven't started", () => {
  const machine = prefetched();
  machine.apply({ type: "pause-circuit", name: "merkle", registered: false, paused: true });
  expect(["a", "b"].map((taskId) => shown(machine, taskId).waiting?.for)).toEqual(["proof", "resume"]);
});

test("draining a worker reclaims its unstarted tasks, including those that it reports later", () => {
  const machine = prefetched();
  machine.submit({ task_id: "c" });
  report(machine, "a.1", "delivering");
  machine.grant("w", 1);
  machine.apply({ type: "drain-worker", worker_id: "w" });
  report(machine, "c.1", "waiting");
  expect(machine.task("a").status).toBe("in_progress");
  for (const taskId of ["b", "c"])
    expect(machine.task(taskId)).toMatchObject({ status: "pending", attempts_spent: 0, losses: 0 });
});

test.for([
  [RULE.keepsWaitingProofs - 1, "pending"],
  [RULE.keepsWaitingProofs, "in_progress"],
] as const)("under rules %s, a started proof that waits during a drain is %s", ([rules, status]) => {
  const machine = prefetched(Object.assign(new Machine(), { v: rules }));
  machine.apply({ type: "drain-worker", worker_id: "w" });
  report(machine, "a.1", "fetching");
  expect(machine.task("a").status).toBe(status);
});

test("a lost lease can be resumed even if its last reported phase was fetching", () => {
  const machine = prefetched();
  report(machine, "a.1", "fetching");
  machine.apply({ type: "expire-lease", lease_id: "a.1", reason: "missing" });
  report(machine, "a.1", "proving");
  expect(machine.task("a")).toMatchObject({ status: "in_progress", losses: 0 });
});

test("a lost worker counts against the task that it was proving, but not a prefetched one", () => {
  const machine = prefetched();
  machine.apply({ type: "set-worker-state", worker_id: "w", boot_id: "boot-1", state: "dead" });
  expect(["a", "b"].map((taskId) => machine.task(taskId).losses)).toEqual([1, 0]);
});

test("a task without its own time limit uses its circuit's, even if that changes while it runs", () => {
  const machine = new Machine();
  const limit = (maxRuntimeMs: number) => {
    const command = putCircuit("r");
    machine.apply({ ...command, circuit: { ...command.circuit, max_runtime_ms: maxRuntimeMs } });
  };
  limit(1_000);
  machine.register("w", { circuits: ["r"] });
  machine.submit({ task_id: "follows", circuit: "r", registered: true });
  machine.submit({ task_id: "own", circuit: "r", registered: true, max_runtime_ms: 2_000 });
  machine.grant("w", 2);
  limit(5_000);
  expect(machine.coordinator.leases.deadlines.overdue(machine.time + 4_999)).toEqual(["own.1"]);
  expect(shown(machine, "follows").max_runtime_ms).toBe(5_000);
});

test.each([2_000, 120_000])(
  "a worker that takes %i ms to switch circuits switches rarely, without starving either one",
  (costMs) => {
    const machine = new Machine();
    const proofMs = costMs / 10;
    machine.register("w", { slots: 1, circuits: ["a", "b"] });
    for (let nth = 0; nth < 1_000; nth++)
      machine.submit({ task_id: `t${nth}`, circuit: nth % 2 ? "a" : "b" });
    const runs: { circuit: string; ms: number }[] = [];
    for (let nth = 0; nth < 700; nth++) {
      const other = runs.at(-1)?.circuit === "a" ? "b" : "a";
      const asked = { worker_id: "w", boot_id: "boot-1", max: 1, nonce: "", change_ms: { [other]: costMs } };
      const { outcome } = machine.apply({ type: "grant-leases", ...asked });
      const [{ lease_id = "", circuit = "" } = {}] = "leases" in outcome ? outcome.leases : [];
      machine.pass(proofMs);
      machine.complete(lease_id, "w");
      if (runs.at(-1)?.circuit !== circuit) runs.push({ circuit, ms: 0 });
      (runs.at(-1) as (typeof runs)[number]).ms += proofMs;
    }
    expect(runs.length).toBeGreaterThan(2);
    expect(runs.length).toBeLessThan(8);
    expect(Math.max(...runs.map(({ ms }) => ms))).toBeLessThanOrEqual(
      2 * LEAD_FACTOR * costMs + 10 * proofMs,
    );
  },
);
