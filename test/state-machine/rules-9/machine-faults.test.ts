/**
 * Tests machine faults in state machine version 9. Such a fault doesn't count toward `max_attempts`, and the
 * task is offered to other workers. The task fails only if the faults persist for `fault_wait_ms`.
 */
import { describe, expect, test, vi } from "vitest";
import type { FailLease, TaskView } from "../../../src/state-machine/index.ts";
import { AVOIDANCE_BYTES_MAX, FAULT_WAIT_MS_DEFAULT } from "../../../src/state-machine/legacy/failures.ts";
import { AvoidedByRules9 as Avoided } from "../../../src/state-machine/scheduling/legacy/avoidance.ts";
import { CHANGED_STATEMENT_BYTES } from "../../../src/state-machine/state/statement-bytes.ts";
import { MachineOfRules9 as Machine } from "../machine.ts";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const MEMORY = { lacks: "memory" } as const;

/** Has the worker lease the next task and fail it after `ms`. Returns false if it got no task. */
function fails(machine: Machine, workerId: string, more: Partial<FailLease> = {}, ms = 0): boolean {
  const [leaseId] = machine.grant(workerId, 1, machine.coordinator.workerRecord(workerId)?.boot_id);
  if (leaseId === undefined) return false;
  machine.pass(ms);
  const failure = {
    lease_id: leaseId,
    worker_id: workerId,
    error_code: "e",
    message: "m",
    retryable: true,
    cause: "machine",
  } as const;
  machine.apply({ ...failure, ...more, type: "fail-lease" });
  return true;
}

function withTask(...workers: readonly string[]): Machine {
  const machine = new Machine();
  for (const workerId of workers) machine.register(workerId, { slots: 1 });
  if (workers.includes("large")) {
    machine.submit({ task_id: "long" });
    machine.grant("large", 1);
  }
  machine.submit({ task_id: "t", max_attempts: 1 });
  return machine;
}

const waiting = (machine: Machine) =>
  (machine.coordinator.query({ type: "task", task_id: "t" }) as TaskView).waiting;

test.each(["machine", "transient"] as const)(
  "a sole worker keeps retrying a task with %s faults for a day",
  (cause) => {
    const machine = withTask("only");
    const began = machine.time;
    fails(machine, "only", { cause });
    expect(waiting(machine)).toEqual({
      for: "retry",
      until: expect.closeTo(began + 1_000, -3),
      fault: { worker_id: "only", cause },
    });
    while (machine.task("t").status === "pending") {
      machine.pass(10 * MINUTE);
      expect(fails(machine, "only", { cause })).toBe(true);
    }
    expect(machine.time - began).toBe(FAULT_WAIT_MS_DEFAULT);
    expect(machine.task("t")).toMatchObject({
      status: "failed",
      attempts_spent: 0,
      error: expect.stringMatching(/^no-capable-worker: .*e: m$/),
    });
  },
);

test("a task waits days for a busy worker, and doesn't fail until that worker has tried it", () => {
  const machine = withTask("small", "large");
  fails(machine, "small");
  machine.pass(72 * HOUR);
  expect([fails(machine, "small"), waiting(machine)?.for]).toEqual([false, "other-worker"]);
  machine.register("spot");
  fails(machine, "spot");
  machine.pass(MINUTE);
  expect(machine.task("t").status).toBe("pending");
  machine.complete("long.1", "large");
  fails(machine, "large");
  machine.pass(MINUTE);
  // The worker `small` hasn't tried the task since `fault_wait_ms` elapsed, so it gets one more try.
  expect([fails(machine, "small"), machine.task("t").status]).toEqual([true, "failed"]);
});

test("a constant supply of new worker IDs doesn't keep a failing task alive", () => {
  const machine = withTask();
  let hours = 0;
  for (; machine.task("t").status === "pending"; hours++) {
    for (const id of ["idle", "spot"]) machine.register(`${id}-${hours}`);
    fails(machine, `spot-${hours}`);
    machine.pass(HOUR);
    for (const id of ["idle", "spot"]) machine.apply({ type: "remove-worker", worker_id: `${id}-${hours}` });
  }
  expect(hours).toBe(26);
});

test("if every worker has failed a task, they take turns retrying it", () => {
  const machine = withTask("a", "b", "c");
  const order = Array.from({ length: 9 }, () => {
    machine.pass(2 * MINUTE);
    return ["a", "b", "c"].find((workerId) => fails(machine, workerId));
  });
  expect(order.join("")).toBe("abcabcabc");
});

test("a task that fails after an hour is retried immediately, then limited to a tenth of the worker's time", () => {
  const machine = withTask("only");
  const began = machine.time;
  const starts: number[] = [];
  for (; starts.length < 4; machine.pass(MINUTE))
    if (fails(machine, "only", { fault_wait_ms: 100 * HOUR }, HOUR))
      starts.push(Math.floor((machine.time - began) / HOUR) - 1);
  expect(starts).toEqual([0, 1, 20, 30]);
  machine.apply({ type: "retry-task", task_id: "t" });
  expect(machine.grant("only", 1)).toEqual(["t.5"]);
});

test("a backlog that fails on every worker uses bounded memory, and eventually fails", () => {
  const machine = new Machine();
  // With IDs this long, a few tasks use as much memory as many ordinary ones.
  const workers = Array.from({ length: 6 }, (_, nth) => `${nth}`.repeat(30_000));
  for (const workerId of workers) machine.register(workerId, { slots: 1 });
  for (let nth = 0; nth < 100; nth++) machine.submit({ task_id: `t${nth}` });
  let most = 0;
  for (let nth = 0; nth < 5_000 && machine.coordinator.counts.tasks.pending > 0; nth++) {
    machine.pass(20_000);
    fails(machine, workers[nth % workers.length] ?? "", { fault_wait_ms: 4 * HOUR });
    most = Math.max(most, machine.coordinator.queueBytes);
  }
  expect(most).toBeGreaterThan(AVOIDANCE_BYTES_MAX);
  // Allow for one worker ID per task, because each task still tracks one failed worker at the memory limit.
  expect(most).toBeLessThan(AVOIDANCE_BYTES_MAX + 100 * 30_000);
  expect(machine.coordinator.counts.tasks.failed).toBe(100);
});

describe("while tasks wait for a busy worker,", () => {
  const recoveries: [string, (machine: Machine) => void][] = [
    ["a restart", (machine) => machine.register("small", { boot_id: `boot at ${machine.time}` })],
    [
      "a proof",
      (machine) => {
        machine.submit({ task_id: `other at ${machine.time}` });
        machine.complete(machine.grant("small", 1)[0] ?? "", "small");
      },
    ],
  ];

  test.each(recoveries)(
    "%s gives the failed worker one more try, unless it ran out of memory",
    (_, recover) => {
      const tries = [{}, MEMORY, { error_code: "killed-SIGKILL" }].map((fault) => {
        const machine = withTask("small", "large");
        return Array.from({ length: 4 }, () => {
          const tried = fails(machine, "small", fault);
          machine.pass(2 * MINUTE);
          recover(machine);
          return tried;
        }).filter(Boolean).length;
      });
      expect(tries).toEqual([2, 1, 1]);
    },
  );

  test("a worker neither retries nor scans the 1,500 tasks that it has failed", () => {
    const machine = withTask("small", "large");
    for (let nth = 1; nth < 1_500; nth++) machine.submit({ task_id: `t${nth}` });
    let tries = 0;
    for (let second = 0; second < 1_600; second++, machine.pass(1_000))
      tries += Number(fails(machine, "small", MEMORY));
    expect(tries).toBe(1_500);
    const looked = [vi.spyOn(Avoided.prototype, "obstacle"), vi.spyOn(machine.records, "get")];
    expect(machine.coordinator.grantable("small", "boot-1", 1, machine.time)).toBe("no-task");
    expect(looked.map((spy) => spy.mock.calls.length)).toEqual([0, 0]);
    vi.restoreAllMocks();
    machine.submit({ task_id: "new" });
    expect(machine.grant("small", 1)).toEqual(["new.1"]);
  });
});

describe("a late result from a worker that was offline", () => {
  function failedMeanwhile(): Machine {
    const machine = withTask("away", "small");
    for (let nth = 0; nth < 100; nth++, machine.pass(2 * MINUTE)) {
      if (nth !== 40) fails(machine, nth < 40 && nth % 2 === 1 ? "away" : "small");
      else {
        machine.apply({ type: "retry-task", task_id: "t" });
        machine.grant("away", 1);
        machine.apply({ type: "set-worker-state", worker_id: "away", boot_id: "boot-1", state: "dead" });
      }
    }
    fails(machine, "small", { cause: "task" });
    expect(machine.task("t").status).toBe("failed");
    return machine;
  }
  const leaseOf = (machine: Machine) =>
    machine.task("t").attempts.find(({ outcome }) => outcome === "worker-lost")?.lease_id ?? "";

  test("completes a task that has since failed, and restarts its retention period", () => {
    const machine = failedMeanwhile();
    machine.pass(HOUR);
    expect(machine.complete(leaseOf(machine), "away")).toMatchObject({
      type: "completed",
      accepted_late: true,
    });
    expect(machine.coordinator.counts.tasks).toMatchObject({ completed: 1, failed: 0 });
    const kept = [0, 1].map((ms) => {
      machine.apply({ type: "forget-tasks", ended_before: machine.time + ms, limit: 9 });
      return machine.coordinator.task("t")?.status;
    });
    expect(kept).toEqual(["completed", undefined]);
  });

  test("is rejected if the same content has been resubmitted", () => {
    const machine = failedMeanwhile();
    machine.submit({ task_id: "u", content_hash: "content of t" });
    expect(machine.complete(leaseOf(machine), "away")).toMatchObject({ code: "lease-superseded" });
  });
});

describe("the last round", () => {
  test("finishes even if short-lived workers keep joining", () => {
    const machine = withTask("permanent");
    fails(machine, "permanent", MEMORY);
    machine.register("spot-0", { slots: 1 });
    for (let hours = 0; hours < 48 && machine.task("t").status === "pending"; hours++) {
      machine.pass(MINUTE);
      fails(machine, "permanent", MEMORY);
      machine.pass(3 * MINUTE);
      machine.register(`spot-${hours + 1}`, { slots: 1 });
      fails(machine, `spot-${hours}`, MEMORY, HOUR);
      machine.apply({ type: "remove-worker", worker_id: `spot-${hours}` });
    }
    expect(machine.task("t").error).toMatch(/^no-capable-worker/);
  });

  test("waits for a busy worker, no matter how many workers join after it starts", () => {
    const machine = withTask("large", "small");
    const fault = { ...MEMORY, fault_wait_ms: 10 * MINUTE };
    fails(machine, "small", fault);
    machine.pass(11 * MINUTE);
    for (let nth = 0; nth < 128; nth++) machine.register(`late-${nth}`, { slots: 1 });
    expect(fails(machine, "late-0", fault)).toBe(true);
    expect(machine.task("t").status).toBe("pending");
  });

  test("finishes even with more workers than a task can track", () => {
    const machine = new Machine();
    const ids = Array.from({ length: 129 }, (_, nth) => `w${1000 + nth}`);
    for (const workerId of ids) machine.register(workerId, { slots: 1, circuits: ["merkle", "other"] });
    machine.submit({ task_id: "t" });
    for (let days = 0; days < 3; days++, machine.pass(24 * HOUR))
      for (const workerId of ids) {
        machine.pass(75_000);
        if (!fails(machine, workerId, MEMORY)) continue;
        machine.submit({ task_id: `other-${machine.log.length}`, circuit: "other", priority: 100 });
        machine.complete(machine.grant(workerId, 1)[0] ?? "", workerId);
      }
    expect(machine.task("t").error).toMatch(/^no-capable-worker/);
  });
});

test("each worker's backoff for a task is independent of other workers' failures", () => {
  const machine = withTask("small");
  for (const _ of [1, 2]) {
    machine.pass(MINUTE);
    expect(fails(machine, "small", MEMORY, HOUR)).toBe(true);
  }
  machine.register("new", { slots: 1 });
  for (const _ of [1, 2, 3, 4]) {
    machine.pass(2 * MINUTE);
    expect(fails(machine, "small", MEMORY)).toBe(false);
    expect(fails(machine, "new", { cause: "transient" })).toBe(true);
  }
});

test("a transient failure doesn't return the last attempt to the worker that used all the others", () => {
  const machine = new Machine();
  for (const workerId of ["broken", "healthy"]) machine.register(workerId, { slots: 1 });
  machine.submit({ task_id: "long" });
  machine.grant("healthy", 1);
  machine.submit({ task_id: "t" });
  for (const _ of [1, 2, 3]) {
    machine.pass(MINUTE);
    expect(fails(machine, "broken", { cause: "task" })).toBe(true);
  }
  machine.complete("long.1", "healthy");
  for (const _ of [1, 2, 3]) {
    machine.pass(MINUTE);
    expect(machine.grant("broken", 1)).toEqual([]);
    expect(fails(machine, "healthy", { cause: "transient" })).toBe(true);
    machine.register("healthy", { slots: 1, boot_id: `boot at ${machine.time}` });
  }
});

test("the last attempt isn't reserved for a worker that is backing off after machine faults", () => {
  const machine = new Machine();
  machine.register("faulty", { slots: 1 });
  machine.submit({ task_id: "t", max_attempts: 2 });
  for (const _ of [1, 2]) {
    machine.pass(MINUTE);
    expect(fails(machine, "faulty", {}, HOUR)).toBe(true);
  }
  machine.register("healthy", { slots: 1 });
  machine.pass(MINUTE);
  expect(fails(machine, "healthy", { cause: "task" })).toBe(true);
  machine.pass(MINUTE);
  expect(machine.grant("healthy", 1)).toEqual(["t.4"]);
});

test("one worker's backoff doesn't change the task's queue position for other workers", () => {
  const machine = withTask("small");
  for (const _ of [1, 2]) {
    machine.pass(MINUTE);
    expect(fails(machine, "small", MEMORY, HOUR)).toBe(true);
  }
  machine.register("new", { slots: 1 });
  machine.pass(HOUR);
  machine.submit({ task_id: "later" });
  expect(machine.grant("new", 1)).toEqual(["t.3"]);
});

test("a bulk change stops at its size limit if the tasks have accumulated many long errors", () => {
  const machine = new Machine();
  const taskIds = Array.from({ length: 100 }, (_, nth) => `t${nth}`);
  machine.register("w", { slots: taskIds.length });
  for (const taskId of taskIds) machine.submit({ task_id: taskId });
  const failure = { worker_id: "w", error_code: "e", message: "x".repeat(1_000), retryable: true };
  for (let nth = 0; nth < 40; nth++) {
    // Restart the worker, so that it isn't paused for its repeated failures.
    machine.register("w", { slots: taskIds.length, boot_id: `boot-${nth}` });
    for (const leaseId of machine.grant("w", taskIds.length, `boot-${nth}`))
      machine.apply({ ...failure, type: "fail-lease", lease_id: leaseId, cause: "machine" });
    machine.pass(2 * MINUTE);
  }
  machine.apply({ type: "change-tasks", action: "cancel", task_ids: taskIds });
  const cancelled = machine.tasks().filter(({ status }) => status === "cancelled");
  expect(cancelled.length).toBeLessThan(taskIds.length);
  expect(JSON.stringify(cancelled).length / CHANGED_STATEMENT_BYTES).toBeCloseTo(1, 0);
});

test("fault_wait_ms in a proof rejection is ignored, because 0.3.0 replicas don't read it", () => {
  const [released, newer] = [{}, { fault_wait_ms: MINUTE }].map((wait) => {
    const machine = new Machine();
    machine.register("w");
    machine.submit({ task_id: "t" });
    fails(machine, "w");
    machine.pass(HOUR);
    const [leaseId = ""] = machine.grant("w", 1);
    machine.apply({ type: "reject-proof", lease_id: leaseId, worker_id: "w", reason: "invalid", ...wait });
    return machine.task("t");
  });
  expect(released?.attempts_spent).toBe(1);
  expect(newer).toEqual(released);
});
