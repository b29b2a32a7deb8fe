import { describe, expect, test } from "vitest";
import { backoff } from "../../src/state-machine/state/task-lifecycle.ts";
import { Machine } from "./machine.ts";

describe("submission", () => {
  test("a new task is pending, and its sequence number is its log index", () => {
    const machine = new Machine();
    machine.register("w");
    expect(machine.submit({ task_id: "a" })).toEqual({
      type: "submitted",
      task_id: "a",
      cached: false,
      status: "pending",
    });
    expect(machine.task("a")).toMatchObject({
      sequence: 2,
      created_at: machine.time,
      attempts: [],
      grants: 0,
    });
  });

  test("resubmitting the same content returns the original task, whether it is unfinished or completed", () => {
    const machine = new Machine();
    machine.register("w");
    machine.submit({ task_id: "a", content_hash: "same" });
    expect(machine.submit({ task_id: "b", content_hash: "same" })).toMatchObject({
      task_id: "a",
      cached: true,
    });
    machine.grant("w", 1);
    machine.complete("a.1", "w");
    const again = machine.submit({ task_id: "c", content_hash: "same" });
    expect(again).toMatchObject({ task_id: "a", cached: true, status: "completed" });
    expect(machine.coordinator.task("b")).toBeUndefined();
  });

  test("a duplicate adds its tags to the existing task, which keeps the newest 16", () => {
    const machine = new Machine();
    machine.register("w");
    const again = (...tags: string[]) => machine.submit({ task_id: "b", content_hash: "same", tags });
    machine.submit({ task_id: "a", content_hash: "same", tags: ["first", "both"] });
    again("both", "second");
    expect(machine.task("a").tags).toEqual(["first", "both", "second"]);
    expect(machine.grant("w", 2)).toEqual(["a.1"]);
    machine.complete("a.1", "w");
    const many = Array.from({ length: 14 }, (_, nth) => `run-${nth}`);
    again("first", ...many);
    expect(machine.task("a")).toMatchObject({ status: "completed", tags: ["second", "first", ...many] });
    expect(machine.coordinator.counts.tasks).toMatchObject({ pending: 0, completed: 1 });
  });

  test("a duplicate adds no tags in state machine version 8", () => {
    const machine = new Machine();
    machine.v = 8;
    machine.submit({ task_id: "a", content_hash: "same", tags: ["first"] });
    machine.submit({ task_id: "b", content_hash: "same", tags: ["second"] });
    expect(machine.task("a").tags).toEqual(["first"]);
  });

  test("resubmitting a failed task's content creates a new task", () => {
    const machine = new Machine();
    machine.register("w");
    machine.submit({ task_id: "a", content_hash: "same" });
    machine.grant("w", 1);
    machine.fail("a.1", "w", false);
    expect(machine.submit({ task_id: "b", content_hash: "same" })).toMatchObject({
      task_id: "b",
      cached: false,
    });
    expect(machine.submit({ task_id: "c", content_hash: "same" })).toMatchObject({
      task_id: "b",
      cached: true,
    });
  });

  test("resubmitting the same task ID returns that task without marking it as cached", () => {
    const machine = new Machine();
    machine.submit({ task_id: "a" });
    machine.time += 3_600_000;
    expect(machine.submit({ task_id: "a" })).toMatchObject({ task_id: "a", cached: false });
    expect(machine.coordinator.counts.tasks.pending).toBe(1);
    machine.register("w");
    machine.grant("w", 1);
    expect(machine.submit({ task_id: "a" })).toMatchObject({ cached: false, status: "assigned" });
  });
});

describe("retries", () => {
  test("a retryable failure uses an attempt, and its worker backs off exponentially for up to a minute", () => {
    const pauses = Array.from({ length: 10 }, (_, at) => backoff("some-task", at + 1));
    pauses.forEach((pause, at) => {
      const base = Math.min(60_000, 1_000 * 2 ** at);
      expect(pause).toBeGreaterThanOrEqual(base * 0.8);
      expect(pause).toBeLessThanOrEqual(base * 1.2);
    });
    expect(new Set(["a", "b", "c", "d"].map((taskId) => backoff(taskId, 1))).size).toBe(4);

    const machine = new Machine();
    machine.register("w");
    machine.submit({ task_id: "a" });
    machine.grant("w", 1);
    expect(machine.fail("a.1", "w")).toMatchObject({ type: "attempt-ended", status: "pending" });
    const due = machine.time + backoff("a", 1);
    expect(machine.task("a")).toMatchObject({
      attempts_spent: 1,
      error: "prover: out of memory",
    });
    expect(machine.coordinator.nextAdvance).toBe(due);
    machine.pass(due - 1 - machine.time);
    expect(machine.grant("w", 1)).toEqual([]);
    machine.pass(1);
    expect(machine.grant("w", 1)).toEqual(["a.2"]);
  });

  test("a task fails with its last error when it runs out of attempts", () => {
    const machine = new Machine();
    machine.register("w");
    machine.submit({ task_id: "a", max_attempts: 2 });
    machine.grant("w", 1);
    machine.apply({ type: "reject-proof", lease_id: "a.1", worker_id: "w", reason: "pairing check failed" });
    machine.pass(60_000);
    machine.grant("w", 1);
    expect(machine.fail("a.2", "w")).toMatchObject({ status: "failed" });
    expect(machine.task("a")).toMatchObject({
      status: "failed",
      error: "prover: out of memory",
      completed_at: machine.time,
      worker_id: "w",
    });
    machine.time += 3_600_000;
    expect(machine.grant("w", 1)).toEqual([]);
  });

  test("a non-retryable failure fails the task immediately", () => {
    const machine = new Machine();
    machine.register("w");
    machine.submit({ task_id: "a" });
    machine.grant("w", 1);
    expect(machine.fail("a.1", "w", false)).toMatchObject({ status: "failed" });
  });

  test("a released lease uses no attempt, and the task is immediately available, even to the same worker", () => {
    const machine = new Machine();
    machine.register("w");
    machine.submit({ task_id: "a" });
    for (let grant = 1; grant <= 100; grant++) {
      expect(machine.grant("w", 1)).toEqual([`a.${grant}`]);
      machine.apply({ type: "release-lease", lease_id: `a.${grant}`, worker_id: "w" });
    }
    const task = machine.task("a");
    expect(task).toMatchObject({ status: "pending", attempts_spent: 0, losses: 0, grants: 100 });
    expect(task.attempts.length).toBe(64);
    expect(task.worker_id).toBeUndefined();
    expect(task.started_at).toBeUndefined();
    expect(machine.coordinator.counts.assignments_failed).toBe(0);
  });

  test("a task retried 500 times keeps only its first and last 32 attempts, plus the total count", () => {
    const machine = new Machine();
    machine.register("w");
    machine.submit({ task_id: "hopeless", max_attempts: 1 });
    for (let attempt = 1; attempt <= 500; attempt++) {
      expect(machine.grant("w", 1)).toEqual([`hopeless.${attempt}`]);
      machine.apply({
        type: "fail-lease",
        lease_id: `hopeless.${attempt}`,
        worker_id: "w",
        error_code: "prover",
        message: "\u0001".repeat(2_000),
        retryable: true,
      });
      machine.time += 300_000;
      machine.apply({ type: "retry-task", task_id: "hopeless" });
    }
    const task = machine.task("hopeless");
    expect(task).toMatchObject({ status: "pending", attempts_spent: 500, grants: 500 });
    const kept = [...Array(32).keys()].flatMap((nth) => [nth + 1, nth + 469]).sort((a, b) => a - b);
    expect(task.attempts.map(({ lease_id }) => lease_id)).toEqual(kept.map((nth) => `hopeless.${nth}`));
    expect(JSON.stringify(task).length).toBeLessThan(500_000);
  });

  test("a task fails with an explanatory error after ten of its workers are lost", () => {
    const machine = new Machine();
    machine.submit({ task_id: "killer" });
    machine.register("w", { boot_id: "boot-1" });
    for (let boot = 1; boot <= 10; boot++) {
      expect(machine.task("killer").status).toBe("pending");
      expect(machine.grant("w", 1, `boot-${boot}`)).toEqual([`killer.${boot}`]);
      machine.register("w", { boot_id: `boot-${boot + 1}` });
    }
    const task = machine.task("killer");
    expect(task).toMatchObject({ status: "failed", attempts_spent: 0, losses: 10 });
    expect(task.error).toMatch(/10 workers were lost/);
  });
});

describe("pruning finished tasks", () => {
  const forget = (machine: Machine, endedBefore: number) =>
    machine.apply({ type: "forget-tasks", ended_before: endedBefore, limit: 10 });

  test("keeps a task until its retention period is over", () => {
    const machine = new Machine();
    machine.submit({ task_id: "a" });
    machine.apply({ type: "cancel-task", task_id: "a" });
    forget(machine, machine.time);
    expect(machine.task("a").status).toBe("cancelled");
    forget(machine, machine.time + 1);
    expect(machine.coordinator.task("a")).toBeUndefined();
  });

  test("measures a retried task's retention from when it last finished", () => {
    const machine = new Machine();
    const firstEnd = machine.time;
    machine.submit({ task_id: "a" });
    machine.apply({ type: "cancel-task", task_id: "a" });
    machine.time += 60_000;
    machine.apply({ type: "retry-task", task_id: "a" });
    machine.apply({ type: "cancel-task", task_id: "a" });
    forget(machine, firstEnd + 1);
    expect(machine.task("a").status).toBe("cancelled");
    forget(machine, machine.time + 1);
    expect(machine.coordinator.task("a")).toBeUndefined();
  });
});
