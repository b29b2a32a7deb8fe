/** Tests how priorities, deadlines and retries propagate through a pipeline. */
import { expect, test, vi } from "vitest";
import type { RequestContext } from "../../src/router/route.ts";
import { warnOfDependents } from "../../src/router/routes/cancel-warning.ts";
import type { Pipeline, Query } from "../../src/state-machine/views.ts";
import { PipelineMachine, settle } from "./graphs.ts";
import { taskOf } from "./machine.ts";

const again = (m: PipelineMachine, taskId: string, more: object, by?: { owner: string }) =>
  m.add(`again-${m.log.length}`, [], { content_hash: `content of ${taskId}`, ...more }, by);
const priorities = (m: PipelineMachine, ...ids: string[]) => ids.map((id) => m.task(id).priority);

test("a duplicate submission can raise, but never lower, the priority of a task and its unfinished ancestors", () => {
  const m = PipelineMachine.begun();
  m.add("done");
  m.prove();
  m.add("other");
  m.add("a", ["done"]);
  m.add("b", ["a"]);
  m.add("sibling", ["a"]);
  expect(again(m, "b", { priority: 50 })).toMatchObject({ task_id: "b", cached: true });
  again(m, "b", { priority: -50 });
  m.add("idle", ["b"], { priority: -100 });
  expect(priorities(m, "done", "a", "b", "sibling", "idle")).toEqual([0, 50, 50, 0, -100]);
  expect(m.prove()).toEqual(["a"]);
});

test("an urgent child raises its ancestors' priority, even if they are running or being retried", () => {
  const m = PipelineMachine.begun();
  m.chain(2);
  m.grant("w", 1);
  m.add("urgent", ["t1"], { priority: 20 });
  expect(priorities(m, "t0", "t1")).toEqual([20, 20]);
  m.change("cancel-task", "t0");
  m.pass(1);
  m.add("more-urgent", ["t1"], { priority: 90 });
  m.change("retry-task", "more-urgent");
  expect(priorities(m, "t0", "t1", "urgent")).toEqual([90, 90, 20]);
});

test("another token's identical submission doesn't raise the priority", () => {
  const m = PipelineMachine.begun();
  m.add("a", [], {}, { owner: "ann" });
  again(m, "a", { priority: 100 }, { owner: "bob" });
  expect(priorities(m, "a")).toEqual([0]);
});

test("priority propagates through deep and wide pipelines in bounded steps, across restarts and exports", () => {
  const m = PipelineMachine.begun();
  const leaves = Array.from({ length: 256 }, (_, nth) => `p${nth}`);
  for (const leaf of leaves) m.add(leaf);
  for (let nth = 0; nth < 1_000; nth++) m.add(`t${nth}`, nth === 0 ? leaves : [`t${nth - 1}`]);
  m.coordinator.takeChanges();
  again(m, "t999", { priority: 7 });
  expect(m.coordinator.changes).toBeLessThan(300);
  const copy = new PipelineMachine();
  for (const line of m.exported()) copy.apply(line);
  copy.pass(1);
  expect(settle(m)).toBeLessThan(300);
  for (const one of [m, copy])
    expect(new Set(one.tasks().map(({ priority }) => priority))).toEqual(new Set([7]));
});

test("a submission reports earlier_deadline if the task that it duplicates or depends on expires first", () => {
  const m = PipelineMachine.begun();
  const deadline = m.time + 1_000;
  m.add("shared", [], { deadline });
  m.add("free");
  const earlierDeadline = deadline;
  expect(again(m, "shared", {})).toMatchObject({ earlier_deadline: earlierDeadline });
  expect(m.add("child", ["free", "shared"], { deadline: deadline + 1 })).toMatchObject({
    earlier_deadline: earlierDeadline,
  });
  const task = taskOf({ task_id: "item", content_hash: "content of shared", deadline: deadline + 1 });
  expect(m.apply({ type: "submit-batch", items: [{ index: 0, task }] }).outcome).toMatchObject({
    items: [{ earlier_deadline: earlierDeadline }],
  });
  for (const outcome of [again(m, "shared", { deadline }), again(m, "free", { deadline })])
    expect(outcome).not.toHaveProperty("earlier_deadline");
  expect([m.task("shared").deadline, m.task("free").deadline]).toEqual([deadline, undefined]);
  m.prove();
  for (const outcome of [again(m, "shared", {}), m.add("late", ["shared"])])
    expect(outcome).not.toHaveProperty("earlier_deadline");
});

test("retrying a task reopens the descendants that failed because of it, but not canceled ones", () => {
  const m = PipelineMachine.begun();
  m.add("a");
  m.add("left", ["a"]);
  m.add("right", ["a"], { delay_ms: 60_000 });
  m.add("root", ["left", "right"]);
  m.add("unwanted", ["a"]);
  m.change("cancel-task", "unwanted");
  m.fail(m.grant("w", 1)[0] ?? "", "w", false);
  m.pass(1);
  m.change("retry-task", "a");
  expect(m.statuses("left", "right", "root", "unwanted")).toEqual([
    "blocked",
    "blocked",
    "blocked",
    "cancelled",
  ]);
  expect(m.task("root")).not.toHaveProperty("error");
  expect([m.prove(), m.prove(), m.prove()]).toEqual([["a"], ["left"], []]);
  m.pass(60_000);
  expect([m.prove(), m.prove()]).toEqual([["right"], ["root"]]);
});

test("after a retry, a descendant stays failed if it has another failed ancestor", () => {
  const m = PipelineMachine.begun();
  m.add("a");
  m.add("b");
  m.add("join", ["a", "b"]);
  m.add("last", ["join"]);
  m.apply({ type: "change-tasks", action: "cancel", task_ids: ["a", "b"] });
  m.pass(1);
  m.change("retry-task", "a");
  expect(m.task("last")).toMatchObject({ status: "failed", failed_parent: "b" });
  const copy = new PipelineMachine();
  for (const line of m.exported()) copy.apply(line);
  copy.change("retry-task", "b");
  expect(copy.statuses("join", "last")).toEqual(["blocked", "blocked"]);
  m.pass(10);
  m.forget(0);
  expect(m.statuses("join", "last")).toEqual([undefined, undefined]);
});

test.each([
  ["newest", 500, Infinity],
  ["oldest", 500, Infinity],
  ["newest", 50, 1],
])(
  "retrying a chain's expired leaves takes only a few writes each: %s first, in batches of %s",
  (order, atOnce, slices) => {
    const m = PipelineMachine.begun();
    const leaves = Array.from({ length: 1_000 }, (_, nth) => `leaf${nth}`);
    for (const [nth, leaf] of leaves.entries()) {
      m.add(leaf, [], { deadline: m.time + 1_000 + (999 - nth) });
      m.add(`link${nth}`, nth === 0 ? [leaf] : [`link${nth - 1}`, leaf]);
    }
    m.pass(2_000);
    const writes = vi.spyOn(m.records, "put");
    const retried = leaves.filter((leaf) => leaf !== "leaf700");
    if (order === "newest") retried.reverse();
    while (retried.length > 0) {
      m.apply({ type: "change-tasks", action: "retry", task_ids: retried.splice(0, atOnce) });
      for (let slice = 0; slice < slices && m.coordinator.nextAdvance !== undefined; slice++)
        m.apply({ type: "advance-tasks", limit: 200 });
    }
    m.pass(1);
    expect(writes.mock.calls.filter(([table]) => table === "tasks").length).toBeLessThan(6 * leaves.length);
    // Every link that depends on the one leaf we didn't retry must report it as the cause.
    const links = leaves.map((_, nth) => m.task(`link${nth}`).failed_parent ?? m.task(`link${nth}`).status);
    expect(links).toEqual(leaves.map((_, nth) => (nth < 700 ? "blocked" : "leaf700")));
  },
);

test("a descendant that can't be reopened reports the reason", () => {
  const m = PipelineMachine.begun();
  m.add("done");
  m.prove();
  m.add("a");
  m.add("orphan", ["a", "done"]);
  for (let nth = 0; nth < 300; nth++) m.add(`c${nth}`, ["a"]);
  m.change("cancel-task", "a");
  m.pass(1);
  m.change("delete-task", "done");
  m.change("retry-task", "a");
  m.apply({ type: "advance-tasks", limit: 200, full: true });
  m.pass(1);
  expect(m.task("orphan")).toMatchObject({
    status: "failed",
    error: expect.stringMatching(/done was deleted/),
  });
  expect(m.task("c299")).toMatchObject({ status: "failed", error: expect.stringMatching(/backlog is full/) });
  expect(m.change("retry-task", "c299")).toMatchObject({ status: "blocked" });
});

test("a retry reopens all descendants even if the failure is still propagating to them", () => {
  const m = PipelineMachine.begun();
  m.chain(600);
  m.change("cancel-task", "t0");
  m.apply({ type: "advance-tasks", limit: 200 });
  m.change("retry-task", "t0");
  expect(settle(m)).toBeLessThan(1_500);
  expect(new PipelineMachine(m.records).coordinator.counts.tasks).toMatchObject({ pending: 1, blocked: 599 });
});

test("restoring a backup taken mid-retry finishes reopening the descendants, and reopens no other tasks", () => {
  const m = new PipelineMachine();
  m.v = 9;
  m.begin();
  m.add("old");
  m.add("left-failed", ["old"]);
  m.change("cancel-task", "old");
  m.pass(1);
  m.change("retry-task", "old");
  m.v = 10;
  m.chain(300);
  for (let nth = 0; nth < 300; nth++) m.add(`c${nth}`, ["t0"]);
  m.change("cancel-task", "t0");
  m.pass(1);
  m.change("retry-task", "t0");
  expect(m.statuses("c0", "c299", "t299")).toEqual(["blocked", "failed", "failed"]);
  const copy = new PipelineMachine();
  for (const line of m.exported()) {
    copy.apply(line);
    copy.pass(1);
  }
  expect(copy.coordinator.counts.tasks).toMatchObject({ pending: 2, blocked: 599 });
  expect(copy.statuses("left-failed")).toEqual(["failed"]);
});

test("retrying a completed task returns an error that explains how to replace its result", () => {
  const m = PipelineMachine.begun();
  m.add("a");
  m.prove();
  expect(m.change("retry-task", "a")).toMatchObject({ detail: expect.stringMatching(/delete .* resubmit/) });
});

test("state machine version 9 doesn't raise priorities, report earlier deadlines or reopen descendants", () => {
  const m = new PipelineMachine();
  m.v = 9;
  m.begin();
  m.add("t0", [], { deadline: m.time + 1_000 });
  expect(m.add("t1", ["t0"], { priority: 5 })).not.toHaveProperty("earlier_deadline");
  expect(again(m, "t0", { priority: 9 })).not.toHaveProperty("earlier_deadline");
  m.change("cancel-task", "t0");
  m.pass(1);
  m.change("retry-task", "t0");
  expect([m.coordinator.nextAdvance, priorities(m, "t0"), m.statuses("t1")]).toEqual([
    m.time + 999,
    [0],
    ["failed"],
  ]);
});

const pipelineOf = (m: PipelineMachine, taskId: string) =>
  m.coordinator.query({ type: "pipeline", task_id: taskId }) as Pipeline;

test("the pipeline view includes all connected tasks and the cause of the requested task's failure", () => {
  const m = PipelineMachine.begun();
  for (const leaf of ["a", "b", "unrelated"]) m.add(leaf);
  m.add("join", ["b", "a"]);
  m.add("of-b", ["b"]);
  for (const leaseId of m.grant("w", 2)) {
    m.fail(leaseId, "w", false);
    m.pass(1);
  }
  const { steps, truncated, first_cause } = pipelineOf(m, "of-b");
  expect([steps.map(({ task_id }) => task_id), truncated]).toEqual([["a", "b", "join", "of-b"], false]);
  expect(first_cause).toEqual({ task_id: "b", error: "prover: out of memory" });
  expect(pipelineOf(m, "b").first_cause?.task_id).toBe("a");
});

test("a large pipeline's view is truncated, but keeps the ancestors", () => {
  const m = PipelineMachine.begun();
  m.chain(3);
  for (let nth = 0; nth < 2_100; nth++) m.add(`c${nth}`, ["t2"]);
  const { steps, truncated } = pipelineOf(m, "c2099");
  expect([steps.length, steps[0]?.task_id, steps.at(-1)?.task_id, truncated]).toEqual([
    2_000,
    "t0",
    "c2099",
    true,
  ]);
});

test("canceling by tag counts each affected dependent task once, across multiple reads", async () => {
  const m = PipelineMachine.begun();
  m.add("shared", [], { tags: ["old", "new"] });
  m.add("old", ["shared"], { tags: ["old"] });
  for (let nth = 0; nth < 2_200; nth++) m.add(`c${nth}`, ["shared"], { tags: ["new"] });
  m.add("last", ["c0", "c2199", "old"]);
  m.change("cancel-task", "c1");
  const warnings: string[] = [];
  const read = async (query: Query) => ({ ok: true, value: { result: m.coordinator.query(query) } });
  const context = { cluster: { read }, warnings: { add: (text: string) => warnings.push(text) } };
  const selection = { task_ids: ["old", "shared"], filter: { tag: "old" } };
  await warnOfDependents(context as unknown as RequestContext, selection, true);
  expect(warnings).toEqual([
    expect.stringMatching(/^2200 tasks without that tag would fail .*for example, c0/),
  ]);
  const narrower = { task_ids: ["shared"], filter: { tag: "new", statuses: ["pending"] } } as const;
  await warnOfDependents(context as unknown as RequestContext, narrower, true);
  expect(warnings[1]).toMatch(/^2201 tasks outside the filter would fail/);
  m.apply({ type: "change-tasks", action: "cancel", task_ids: selection.task_ids });
  m.pass(1);
  expect(m.coordinator.counts.tasks.failed).toBe(2_200);
});
