/** Priority, deadlines and retries apply to a pipeline as a whole. */
import { expect, test } from "vitest";
import { Graphs, settle } from "./graphs.ts";
import { taskOf } from "./machine.ts";

const again = (m: Graphs, task_id: string, more: object, by?: { owner: string }) =>
  m.add(`again-${m.log.length}`, [], { content_hash: `content of ${task_id}`, ...more }, by);
const priorities = (m: Graphs, ...ids: string[]) => ids.map((id) => m.task(id).priority);

test("an urgent duplicate raises the open task and its open ancestors at once, and nothing lowers them", () => {
  const m = Graphs.begun();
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

test("an urgent child raises its ancestors, also the running ones and those that its retry opens", () => {
  const m = Graphs.begun();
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

test("the same content of another token raises nothing", () => {
  const m = Graphs.begun();
  m.add("a", [], {}, { owner: "ann" });
  again(m, "a", { priority: 100 }, { owner: "bob" });
  expect(priorities(m, "a")).toEqual([0]);
});

test("a raise goes through a long chain and a wide level in slices, across restarts and an export", () => {
  const m = Graphs.begun();
  const leaves = Array.from({ length: 256 }, (_, nth) => `p${nth}`);
  for (const leaf of leaves) m.add(leaf);
  for (let nth = 0; nth < 1_000; nth++) m.add(`t${nth}`, nth === 0 ? leaves : [`t${nth - 1}`]);
  m.coordinator.takeChanges();
  again(m, "t999", { priority: 7 });
  expect(m.coordinator.changes).toBeLessThan(300);
  const copy = new Graphs();
  for (const line of m.exported()) copy.apply(line);
  copy.pass(1);
  expect(settle(m)).toBeLessThan(300);
  for (const one of [m, copy])
    expect(new Set(one.tasks().map(({ priority }) => priority))).toEqual(new Set([7]));
});

test("a duplicate changes no deadline, and it and a child are told of an earlier one", () => {
  const m = Graphs.begun();
  const deadline = m.time + 1_000;
  m.add("shared", [], { deadline });
  m.add("free");
  const earlier_deadline = deadline;
  expect(again(m, "shared", {})).toMatchObject({ earlier_deadline });
  expect(m.add("child", ["free", "shared"], { deadline: deadline + 1 })).toMatchObject({ earlier_deadline });
  const task = taskOf({ task_id: "item", content_hash: "content of shared", deadline: deadline + 1 });
  expect(m.apply({ type: "submit-batch", items: [{ index: 0, task }] }).outcome).toMatchObject({
    items: [{ earlier_deadline }],
  });
  for (const outcome of [again(m, "shared", { deadline }), again(m, "free", { deadline })])
    expect(outcome).not.toHaveProperty("earlier_deadline");
  expect([m.task("shared").deadline, m.task("free").deadline]).toEqual([deadline, undefined]);
  m.prove();
  for (const outcome of [again(m, "shared", {}), m.add("late", ["shared"])])
    expect(outcome).not.toHaveProperty("earlier_deadline");
});

test("the retry of a step reopens at once what failed because of it, but not what was cancelled", () => {
  const m = Graphs.begun();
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

test("a descendant with a second cause stays failed, names that cause, and still ends its retention", () => {
  const m = Graphs.begun();
  m.add("a");
  m.add("b");
  m.add("join", ["a", "b"]);
  m.add("last", ["join"]);
  m.apply({ type: "change-tasks", action: "cancel", task_ids: ["a", "b"] });
  m.pass(1);
  m.change("retry-task", "a");
  expect(m.task("last")).toMatchObject({ status: "failed", failed_parent: "b" });
  const copy = new Graphs();
  for (const line of m.exported()) copy.apply(line);
  copy.change("retry-task", "b");
  expect(copy.statuses("join", "last")).toEqual(["blocked", "blocked"]);
  m.pass(10);
  m.forget(0);
  expect(m.statuses("join", "last")).toEqual([undefined, undefined]);
});

test("a descendant that cannot be reopened says why", () => {
  const m = Graphs.begun();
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

test("a retry overtakes a failure that is still on its way through the descendants", () => {
  const m = Graphs.begun();
  m.chain(600);
  m.change("cancel-task", "t0");
  m.apply({ type: "advance-tasks", limit: 200 });
  m.change("retry-task", "t0");
  expect(settle(m)).toBeLessThan(1_500);
  expect(new Graphs(m.records).coordinator.counts.tasks).toMatchObject({ pending: 1, blocked: 599 });
});

test("the retry of a completed task says how to replace its result", () => {
  const m = Graphs.begun();
  m.add("a");
  m.prove();
  expect(m.change("retry-task", "a")).toMatchObject({ detail: expect.stringMatching(/delete .* submit/) });
});

test("rules 9 raise, report and reopen nothing", () => {
  const m = new Graphs();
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
