/**
 * Tests long polls (`GET /api/v1/tasks/{id}?wait=`), in which the replica holds its response until the task
 * finishes.
 */
import { afterEach, beforeEach, expect, test } from "vitest";
import type { Declined, ReplicaResponse, TaskView } from "../../src/protocol/rpc.ts";
import { CLIENT_SLOTS_MAX } from "../../src/replica/events/client-slots.ts";
import { WATCHED_IDS_MAX } from "../../src/replica/events/task-waits.ts";
import { taskOf } from "../state-machine/machine.ts";
import { Group } from "./harness.ts";

let group: Group;
beforeEach(async () => {
  group = await Group.founded();
});
afterEach(() => group.release());

let tasks = 0;

async function submit(): Promise<string> {
  const taskId = `task-${++tasks}`;
  await group.apply({ type: "submit-task", task: taskOf({ task_id: taskId }) });
  return taskId;
}

interface Waiting {
  readonly since: number;
  /** The response and how long it took, once it has arrived. */
  answered?: { readonly after_ms: number; readonly answer: ReplicaResponse<TaskView> | Declined };
}

function wait(name: string, taskId: string, waitMs: number, more: object = {}): Waiting {
  const waiting: Waiting = { since: group.time.now };
  const query = { type: "task", task_id: taskId, ...more };
  void group
    .call<ReplicaResponse<TaskView> | Declined>(name, "/read", {
      query,
      consistency: "linearizable",
      wait_ms: waitMs,
    })
    .then((response) => {
      waiting.answered = { after_ms: group.time.now - waiting.since, answer: response };
    });
  return waiting;
}

test("a long poll on the leader or a follower returns when its task finishes, while other polls keep waiting", async () => {
  const [taskId, other] = [await submit(), await submit()];
  const [follower] = group.followers;
  const waiting = [wait(group.leader, taskId, 25_000), wait(follower, taskId, 25_000)];
  const others = [wait(group.leader, other, 25_000), wait(follower, other, 25_000)];
  await group.time.pass(10_000);
  expect([...waiting, ...others].map(({ answered }) => answered)).toEqual(Array(4).fill(undefined));
  await group.apply({ type: "cancel-task", task_id: taskId });
  await group.time.pass(200);
  for (const { answered } of waiting) {
    expect(answered).toMatchObject({
      answer: { type: "answer", result: { task_id: taskId, status: "cancelled" } },
    });
    expect(answered?.after_ms).toBeLessThan(10_100);
  }
  for (const { answered } of others) expect(answered).toBeUndefined();
});

test("a long poll returns the task's current state when it times out", async () => {
  const waiting = wait(group.leader, await submit(), 3_000);
  await group.time.pass(3_100);
  expect(waiting.answered).toMatchObject({ answer: { type: "answer", result: { status: "pending" } } });
  expect(waiting.answered?.after_ms).toBeGreaterThanOrEqual(3_000);
});

test("a long poll on a partitioned leader is redirected well before it times out", async () => {
  const waiting = wait(group.leader, await submit(), 25_000);
  await group.time.pass(100);
  await group.fault(group.leader, "isolate");
  await group.time.pass(2_000);
  expect(waiting.answered).toMatchObject({ answer: { type: "not-leader" } });
});

test("the number of concurrent long polls is limited", async () => {
  const taskId = await submit();
  const waiting = Array.from({ length: CLIENT_SLOTS_MAX + 1 }, () => wait(group.leader, taskId, 5_000));
  await group.time.pass(100);
  const refused = waiting.filter(({ answered }) => answered !== undefined);
  expect(refused).toMatchObject([{ answered: { answer: { type: "unavailable", code: "overloaded" } } }]);
  await group.time.pass(5_100);
  expect(waiting.filter(({ answered }) => answered === undefined)).toEqual([]);
});

test("a multi-task long poll returns as soon as any task finishes or is not found", async () => {
  const taskIds = [await submit(), await submit()];
  const many = { type: "ended-tasks", task_ids: taskIds, limit: 9 };
  const waiting = wait(group.followers[0], "", 25_000, many);
  await group.apply({ type: "submit-task", task: taskOf({ task_id: "anns" }), by: { owner: "ann" } });
  const stranger = wait(group.leader, "", 25_000, {
    ...many,
    task_ids: ["anns"],
    by: { owner: "ben", separate: true },
  });
  await group.time.pass(1_000);
  expect(stranger.answered?.answer).toMatchObject({ result: { ended: [], not_found: ["anns"] } });
  expect(waiting.answered).toBeUndefined();
  await group.apply({ type: "cancel-task", task_id: taskIds[1] ?? "" });
  await group.time.pass(200);
  expect(waiting.answered?.answer).toMatchObject({ result: { ended: [{ task_id: taskIds[1] }] } });
});

test("a multi-task long poll returns after one second once WATCHED_IDS_MAX is exceeded", async () => {
  const taskId = await submit();
  const many = { type: "ended-tasks", task_ids: Array(WATCHED_IDS_MAX).fill(taskId), limit: 9 };
  const waiting = [wait(group.leader, "", 5_000, many), wait(group.leader, "", 5_000, many)];
  waiting.push(wait(group.leader, taskId, 5_000));
  await group.time.pass(1_200);
  expect(waiting.map(({ answered }) => answered?.answer.type)).toEqual([undefined, "answer", undefined]);
});
