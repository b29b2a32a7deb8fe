/** Tests pipelines, in which tasks depend on other tasks. */
import { expect, test } from "vitest";
import { CHILDREN_MAX } from "../../src/state-machine/graph-records.ts";
import type { TaskView } from "../../src/state-machine/index.ts";
import { PipelineMachine, settle } from "./graphs.ts";
import { contentsOf } from "./machine.ts";

const DAY_MS = 86_400_000;

test("a child stays blocked and doesn't count as demand until all its parents complete", () => {
  const m = PipelineMachine.begun();
  m.add("a");
  m.add("b");
  expect(m.add("child", ["a", "b"])).toMatchObject({ status: "blocked" });
  m.prove();
  const { waiting } = m.coordinator.query({ type: "task", task_id: "child" }) as TaskView;
  expect(waiting).toEqual({ for: "parents", parents: ["of-b"] });
  expect(m.coordinator.nextAdvance).toBeUndefined();
  expect(m.coordinator.counts.circuits).toMatchObject([{ waiting: 1 }]);
  m.time += DAY_MS;
  m.prove();
  expect(m.coordinator.demand(m.time).get("c")).toEqual({ due: 1, due_since: m.time });
  const { outcome } = m.apply({ type: "grant-leases", worker_id: "w", boot_id: "boot-1", max: 1, nonce: "" });
  expect(outcome).toMatchObject({
    leases: [{ files: { "of-a": { parent: "a" }, "of-b": { parent: "b" } } }],
  });
});

test("an unblocked child is leased before later tasks, and only to a worker that can fetch its parents' results", () => {
  const m = PipelineMachine.begun();
  m.add("a");
  m.add("child", ["a"]);
  m.pass(1_000);
  m.add("later");
  m.add("last");
  m.prove();
  m.join("old", ["files"]);
  expect(m.grant("old", 1)).toEqual(["later.1"]);
  expect(m.prove()).toEqual(["child"]);
});

test("a blocked task keeps its delay and its deadline", () => {
  const m = PipelineMachine.begun();
  m.add("a");
  m.add("delayed", ["a"], { delay_ms: 5_000 });
  m.add("urgent", ["a"], { deadline: m.time + 100 });
  m.pass(200);
  m.prove();
  expect(m.statuses("delayed", "urgent")).toEqual(["scheduled", "expired"]);
});

test("a parent owned by another token is reported as not found, even to an operator", () => {
  const m = PipelineMachine.begun();
  m.add("a", [], {}, { owner: "ann" });
  const response = m.add("child", ["a"], {}, { owner: "root", operator: true });
  expect(response).toMatchObject({ code: "task-not-found" });
  expect(PipelineMachine.begun().add("child", ["a"], {}, { owner: "root" })).toEqual(response);
});

test("a prover can read a parent's result only while it holds the child's lease", () => {
  const m = PipelineMachine.begun();
  const [ann, by] = [{ owner: "ann" }, { owner: "gpu" }];
  m.add("a", [], {}, ann);
  m.add("child", ["a"], {}, ann);
  m.prove();
  m.join("gpu", ["after"], by);
  const read = (prover = true) => m.coordinator.query({ type: "result", task_id: "a", prover, by });
  expect(read()).toBeNull();
  const [leaseId = ""] = m.grant("gpu", 1);
  expect(read()).toMatchObject({
    task_id: "a",
    proof: { of: "proof of a.1" },
    public_inputs: ["1", "2", "3"],
  });
  expect(read(false)).toBeNull();
  m.complete(leaseId, "gpu");
  expect(read()).toBeNull();
});

test("a failure propagates to all descendants, and retrying a descendant also retries its ancestors", () => {
  const m = PipelineMachine.begun();
  m.chain(3);
  m.add("sibling", ["t0"]);
  m.add("other");
  m.change("cancel-task", "t0");
  m.pass(1);
  const failure = { failed_parent: "t0", error: "parent-failed: task t0 ended as cancelled" };
  expect(m.task("t2")).toMatchObject({ status: "failed", ...failure });
  expect(m.add("late", ["t2"])).toMatchObject({ status: "failed" });
  expect(m.task("late")).toMatchObject(failure);
  expect(m.change("retry-task", "t2")).toMatchObject({ status: "blocked" });
  m.pass(1);
  expect(m.statuses("t0", "t1", "sibling", "other")).toEqual(["pending", "blocked", "blocked", "pending"]);
  expect(m.task("t2").error).toBeUndefined();
  expect([...m.prove(), ...m.prove(), ...m.prove()]).toEqual(["t0", "t1", "t2"]);
});

test.each(["deleted", "submitted again"])("a retry changes nothing if an ancestor was %s", (what) => {
  const m = PipelineMachine.begun();
  m.chain(3);
  m.change("cancel-task", "t0");
  m.pass(1);
  if (what === "deleted") m.change("delete-task", "t0");
  else m.add("again", [], { content_hash: "content of t0" });
  const detail = expect.stringMatching(new RegExp(`ancestor t0 .*${what}`));
  expect(m.change("retry-task", "t2")).toMatchObject({ code: "task-conflict", detail });
  expect(m.statuses("t1", "t2")).toEqual(["failed", "failed"]);
});

test("a retried task fails again if a distant ancestor was deleted", () => {
  const m = PipelineMachine.begun();
  m.chain(500);
  m.change("cancel-task", "t0");
  m.pass(1);
  m.change("delete-task", "t0");
  m.change("retry-task", "t499");
  m.pass(1);
  expect(m.task("t499")).toMatchObject({
    status: "failed",
    error: "parent-failed: its ancestor t0 was deleted",
  });
  expect(m.coordinator.counts.backlog.tasks).toBe(0);
});

test("a retry terminates if many parents fail again because their shared ancestor was deleted", () => {
  const m = PipelineMachine.begun();
  const parents = Array.from({ length: 256 }, (_, nth) => `p${nth}`);
  m.add("setup");
  for (const parent of parents) {
    m.add(`before-${parent}`, ["setup"]);
    m.add(parent, [`before-${parent}`]);
  }
  m.add("root", parents);
  m.change("cancel-task", "setup");
  m.pass(1);
  m.change("delete-task", "setup");
  expect(m.change("retry-task", "root")).toMatchObject({ status: "blocked" });
  for (let entry = 0; entry < 20; entry++) m.apply({ type: "advance-tasks", limit: 200 });
  expect(m.coordinator.nextAdvance).toBeUndefined();
  expect(m.task("root")).toMatchObject({ status: "failed", failed_parent: "setup" });
  expect(m.coordinator.counts.backlog.tasks).toBe(0);
});

test("a retry that spans several entries reaches all parents, but doesn't undo a later cancellation", () => {
  const m = PipelineMachine.begun();
  const parents = Array.from({ length: 256 }, (_, nth) => `p${nth}`);
  for (const parent of parents) m.add(parent);
  m.add("root", parents);
  const retryAll = () => {
    m.apply({ type: "change-tasks", action: "cancel", task_ids: parents });
    m.pass(1);
    m.change("retry-task", "root");
  };
  retryAll();
  m.pass(1);
  expect(m.coordinator.counts.tasks).toMatchObject({ pending: 256, blocked: 1 });
  retryAll();
  m.change("cancel-task", "p0");
  m.pass(1);
  expect(m.statuses("p0", "root")).toEqual(["cancelled", "failed"]);
});

test("a parent's late result doesn't revive its failed descendants", () => {
  const m = PipelineMachine.begun();
  m.add("a", [], { max_attempts: 1 });
  m.add("child", ["a"]);
  const [leaseId = ""] = m.grant("w", 1);
  m.fail(leaseId, "w");
  m.pass(1);
  m.complete(leaseId, "w");
  m.pass(1);
  expect(m.statuses("a", "child")).toEqual(["completed", "failed"]);
  expect(m.change("retry-task", "child")).toMatchObject({ status: "pending" });
});

test("an unfinished child protects its parent from deletion, and retention later removes both together", () => {
  const m = PipelineMachine.begun();
  m.chain(2);
  m.prove();
  m.pass(2 * DAY_MS);
  m.forget(DAY_MS);
  expect(m.coordinator.firstEnded).toBeUndefined();
  expect(m.change("delete-task", "t0")).toMatchObject({
    code: "task-conflict",
    detail: expect.stringMatching(/: t1$/),
  });
  expect(m.apply({ type: "change-tasks", action: "delete", task_ids: ["t0"] }).outcome).toMatchObject({
    skipped: 1,
  });
  m.prove();
  m.forget(DAY_MS);
  expect(m.coordinator.query({ type: "changeable", action: "delete", limit: 9, cursor: "e9" })).toMatchObject(
    {
      items: expect.arrayContaining(["t0", "t1"]),
    },
  );
  m.pass(2 * DAY_MS);
  m.forget(DAY_MS);
  expect(contentsOf(m.records, "tasks") + contentsOf(m.records, "children")).toBe("");
});

test("an import retains old parents for their children, and resumes the pipeline's pending steps", () => {
  const m = PipelineMachine.begun();
  m.chain(3);
  m.complete(m.grant("w", 1)[0] ?? "", "w");
  const copy = new PipelineMachine();
  copy.time += 2 * DAY_MS;
  for (const line of m.exported()) {
    expect(copy.apply(line).outcome.type).toBe("imported");
    copy.forget(DAY_MS);
  }
  expect(copy.statuses("t0", "t1", "t2")).toEqual(["completed", "pending", "blocked"]);
  copy.join("w", ["after"]);
  expect([...copy.prove(), ...copy.prove()]).toEqual(["t1", "t2"]);
});

test("an import resumes a retry that hadn't reached all ancestors", () => {
  const m = PipelineMachine.begun();
  m.chain(700);
  m.change("cancel-task", "t0");
  m.pass(1);
  m.change("retry-task", "t699");
  expect(m.statuses("t0")).toEqual(["cancelled"]);
  const copy = new PipelineMachine();
  for (const line of m.exported()) {
    expect(copy.apply(line).outcome.type).toBe("imported");
    copy.pass(1);
  }
  expect(copy.coordinator.counts.tasks).toMatchObject({ pending: 1, blocked: 699 });
});

test("an import is abandoned once it has stalled for the retention period", () => {
  const m = PipelineMachine.begun();
  m.add("secret");
  m.change("cancel-task", "secret");
  const copy = new PipelineMachine();
  const lines = m.exported();
  for (const line of lines.slice(0, -1)) copy.apply(line);
  copy.time += DAY_MS;
  copy.forget(DAY_MS);
  expect(copy.statuses("secret")).toEqual(["cancelled"]);
  copy.time += DAY_MS;
  copy.forget(DAY_MS);
  expect(copy.statuses("secret")).toEqual([undefined]);
  for (const line of lines.slice(-1))
    expect(copy.apply(line).outcome).toMatchObject({ code: "group-not-empty" });
});

test("a parent can't be deleted while its children are still being imported", () => {
  const m = PipelineMachine.begun();
  m.chain(2);
  m.prove();
  const copy = new PipelineMachine();
  for (const line of m.exported()) {
    expect(copy.apply(line).outcome.type).toBe("imported");
    copy.change("delete-task", "t0");
    copy.apply({ type: "change-tasks", action: "delete", task_ids: ["t0"] });
  }
  expect(copy.statuses("t0", "t1")).toEqual(["completed", "pending"]);
});

/** Exports `m` and imports it into a new state machine, overriding `fields` in one task's record. */
function importedWith(m: PipelineMachine, taskId: string, fields: object): PipelineMachine {
  const copy = new PipelineMachine();
  for (const line of m.exported()) {
    if (line.type === "import-line" && line.item.type === "task" && line.item.record.task_id === taskId)
      Object.assign(line.item.record, fields);
    expect(copy.apply(line).outcome.type).toBe("imported");
  }
  copy.join("w", ["after"]);
  return copy;
}

test.each([[[]], [["a"]]])(
  "an imported child waits for all its parents, even if its record lists only %j",
  (awaits) => {
    const m = PipelineMachine.begun();
    m.add("a");
    m.add("b");
    m.add("child", ["a", "b"]);
    const copy = importedWith(m, "child", { awaits });
    expect([copy.prove(), copy.statuses("child")]).toEqual([["a"], ["blocked"]]);
    expect([copy.prove(), copy.statuses("child")]).toEqual([["b"], ["pending"]]);
  },
);

test("an imported task whose parent is newer than itself can't be retried", () => {
  const m = PipelineMachine.begun();
  m.add("child");
  m.add("younger");
  m.change("cancel-task", "child");
  const copy = importedWith(m, "child", { after: { parent: "younger" } });
  expect(copy.change("retry-task", "child")).toMatchObject({ code: "task-conflict" });
});

test("wide and deep pipelines are updated in bounded steps, even across restarts", () => {
  let m = PipelineMachine.begun();
  m.chain(1_000);
  for (let nth = 0; nth < 1_000; nth++) m.add(`c${nth}`, ["t0"]);
  const slices = (type: "cancel-task" | "retry-task", taskId: string) => {
    m.apply({ type, task_id: taskId }, `${type} ${taskId}`);
    expect(settle(m)).toBeLessThan(1_500);
    m = new PipelineMachine(m.records);
    return m.coordinator.counts.tasks;
  };
  expect(slices("cancel-task", "t0")).toMatchObject({ blocked: 0, failed: 1_999 });
  expect(slices("retry-task", "t999")).toMatchObject({ blocked: 1_999, pending: 1, failed: 0 });
});

test("a task's relatives are paged, and omit details that the caller may not see", () => {
  const m = PipelineMachine.begun();
  m.add("parent", [], { circuit: "merkle", registered: undefined });
  m.add("middle", ["parent"]);
  for (const child of ["a", "b"]) m.add(child, ["middle"]);
  m.change("cancel-task", "b");
  const relatives = (taskId: string, more = {}) =>
    m.coordinator.query({ type: "relatives", task_id: taskId, limit: 1, ...more });
  const parent = { name: "of-parent", task_id: "parent" };
  expect(relatives("middle")).toEqual({
    parents: [{ ...parent, status: "pending", circuit: "merkle" }],
    children: [{ task_id: "a", status: "blocked", circuit: "c" }],
    open_children: 1,
    next_cursor: "1",
  });
  expect(relatives("middle", { cursor: "1", by: { owner: "app", circuits: ["c"] } })).toEqual({
    parents: [parent],
    children: [{ task_id: "b", status: "cancelled", circuit: "c" }],
    open_children: 1,
  });
  const by = { owner: "app", circuits: ["merkle"] };
  expect(relatives("parent", { by })).toMatchObject({ children: [] });
  expect(relatives("middle", { by })).toBeNull();
});

test("a pending step is dropped if its task has been deleted", () => {
  const m = PipelineMachine.begun();
  m.chain(2);
  m.add("parent");
  m.add("child", ["parent"]);
  for (const leaseId of m.grant("w", 2)) m.complete(leaseId, "w");
  m.change("cancel-task", "t1");
  m.change("delete-task", "t0");
  m.pass(1);
  expect(m.statuses("t0", "child")).toEqual([undefined, "pending"]);
});

test("a task can have only a limited number of children", () => {
  const m = PipelineMachine.begun();
  m.chain(2);
  m.records.put("children", "t0", { v: 1, ids: ["t1"], open: 1, total: CHILDREN_MAX - 1 });
  expect(m.add("last", ["t0"])).toMatchObject({ status: "blocked" });
  expect(m.add("extra", ["t0"])).toMatchObject({ code: "task-conflict" });
});
