/**
 * Tests the backlog limit. The leader checks it before appending a submission, and replicas don't check it
 * again when they apply the entry.
 */
import { beforeEach, describe, expect, test } from "vitest";
import type { ClientKey, SubmitTask } from "../../src/state-machine/index.ts";
import { Machine, taskOf } from "./machine.ts";

let machine: Machine;

beforeEach(() => {
  machine = new Machine();
  machine.register("w", { slots: 9 });
});

function submission(
  taskId: string,
  more: Partial<SubmitTask["task"]> = {},
  clientKey?: ClientKey,
): SubmitTask {
  const task = taskOf({ task_id: taskId, input_bytes: 100, ...more });
  return {
    v: 1,
    id: `submit ${taskId}`,
    type: "submit-task",
    task,
    ...(clientKey ? { client_key: clientKey } : {}),
  };
}

function submit(command: SubmitTask): void {
  const { v: _, id, ...body } = command;
  machine.apply(body, id);
}

const noRoom = (command: SubmitTask, limits: { tasks?: number; bytes?: number; full?: string }) =>
  machine.coordinator.backlogRefusal(command, { tasks: 1_000, bytes: 1_000_000, ...limits });

describe("the backlog", () => {
  test("counts both waiting and running tasks until they finish", () => {
    for (const taskId of ["a", "b", "c"]) submit(submission(taskId));
    const [first = ""] = machine.grant("w", 2);
    expect(machine.coordinator.counts.backlog).toEqual({ tasks: 3, bytes: 300 });
    machine.complete(first, "w");
    expect(machine.coordinator.counts.backlog).toEqual({ tasks: 2, bytes: 200 });
    machine.fail("b.1", "w", false);
    expect(machine.coordinator.counts.backlog).toEqual({ tasks: 1, bytes: 100 });
    machine.coordinator.takeChanges();
    expect(new Machine(machine.records).coordinator.counts.backlog).toEqual({ tasks: 1, bytes: 100 });
  });

  test("rejects tasks over the count or byte limit, and reports the limit", () => {
    submit(submission("a"));
    submit(submission("b"));
    const next = submission("c");
    expect(noRoom(next, { tasks: 3 })).toBeUndefined();
    expect(noRoom(next, { tasks: 2 })).toMatch(/has 2 tasks, and the limit is 2 \(MAX_BACKLOG\)$/);
    expect(noRoom(next, { bytes: 300 })).toBeUndefined();
    expect(noRoom(next, { bytes: 299 })).toMatch(
      /total 200 bytes, this task would add 100, and the limit is 299 /,
    );
  });

  test("accepts duplicates when full, whether matched by content, idempotency key or command ID", () => {
    const key = { scope: "s", key: "k", digest: "d" };
    const first = submission("a", {}, key);
    submit(first);
    const full = { tasks: 1 };
    expect(noRoom(first, full)).toBeUndefined();
    expect(noRoom(submission("b", { content_hash: "content of a" }), full)).toBeUndefined();
    expect(noRoom(submission("b", {}, key), full)).toBeUndefined();
    expect(noRoom(submission("b"), full)).toBeDefined();
  });

  test.each([
    ["a thousand usual", { labels: 8, workers: 1_000 }],
    ["a hundred very large", { labels: 100, workers: 100 }],
  ])("workers can still register when storage is full, up to a limit (%s registrations)", (_, row) => {
    const full = "the state is full";
    const limits = { tasks: 1_000, bytes: 1_000_000, full };
    const labels = Object.fromEntries(Array.from({ length: row.labels }, (_, nth) => [nth, "x".repeat(200)]));
    const worker = { worker_id: "new", boot_id: "b", max_concurrent_tasks: 1, circuits: [], labels };
    const registration = { v: 1, id: "r", type: "register-worker", worker } as const;
    expect(noRoom(submission("a"), limits)).toBe(full);
    for (let count = 1; count < row.workers; count++) {
      expect(machine.coordinator.backlogRefusal(registration, limits)).toBeUndefined();
      machine.register(`worker-${count}`);
    }
    expect(machine.coordinator.backlogRefusal(registration, limits)).toBe(full);
  });

  test("doesn't reject commands that add no tasks", () => {
    submit(submission("a"));
    const drain = { v: 1, id: "d", type: "drain-worker", worker_id: "w" } as const;
    expect(machine.coordinator.backlogRefusal(drain, { tasks: 0, bytes: 0 })).toBeUndefined();
  });

  test("is not checked when a command is applied", () => {
    submit(submission("a"));
    submit(submission("b"));
    expect(noRoom(submission("c"), { tasks: 0 })).toBeDefined();
    submit(submission("c"));
    expect(machine.task("c").status).toBe("pending");
  });
});
