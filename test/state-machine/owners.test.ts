/**
 * Each record is owned by the token that created it. Other tokens can't change it or discover it by
 * submitting the same content.
 */
import { describe, expect, test } from "vitest";
import type {
  Caller,
  CommandBody,
  Outcome,
  Query,
  QueryResults,
  SubmitTask,
} from "../../src/state-machine/index.ts";
import { Machine, putOperation, taskOf } from "./machine.ts";

const ANN: Caller = { owner: "ann" };
const BEN: Caller = { owner: "ben" };
const OPERATOR: Caller = { owner: "ops", operator: true };
/** The caller in a cluster without tokens. */
const NO_OWNER = undefined;

function as(machine: Machine, by: Caller | undefined, body: CommandBody): Outcome {
  return machine.apply({ ...body, ...(by && { by }) }).outcome;
}

function submit(
  machine: Machine,
  by: Caller | undefined,
  task: Partial<SubmitTask["task"]> & { readonly task_id: string },
): Outcome {
  return as(machine, by, { type: "submit-task", task: taskOf(task) });
}

function register(machine: Machine, by: Caller | undefined, bootId: string): Outcome {
  const worker = {
    worker_id: "gpu",
    boot_id: bootId,
    max_concurrent_tasks: 2,
    circuits: ["merkle"],
    labels: {},
  };
  return as(machine, by, { type: "register-worker", worker });
}

function expectNotOwner(outcome: Outcome): void {
  expect(outcome).toMatchObject({ type: "refused", code: "not-owner" });
  expect(JSON.stringify(outcome)).not.toContain("ann");
}

describe("a task", () => {
  test("cannot be cancelled by another submitter", () => {
    const machine = new Machine();
    submit(machine, ANN, { task_id: "a" });
    expectNotOwner(as(machine, BEN, { type: "cancel-task", task_id: "a" }));
    expect(machine.task("a")).toMatchObject({ status: "pending", owner: "ann" });
    expect(as(machine, ANN, { type: "cancel-task", task_id: "a" })).toMatchObject({ status: "cancelled" });
    expectNotOwner(as(machine, BEN, { type: "retry-task", task_id: "a" }));
    expect(machine.task("a").status).toBe("cancelled");
  });

  test("has no owner in state machine version 3, because older replicas don't store one", () => {
    const machine = new Machine();
    machine.v = 3;
    submit(machine, ANN, { task_id: "a" });
    expect(machine.task("a").owner).toBeUndefined();
    expect(as(machine, BEN, { type: "cancel-task", task_id: "a" })).toMatchObject({ status: "cancelled" });
  });

  test.each([
    { who: "an operator", submitter: ANN, by: OPERATOR },
    { who: "all clients after tokens were removed", submitter: ANN, by: NO_OWNER },
    { who: "all clients if it has no owner", submitter: NO_OWNER, by: BEN },
  ])("can be changed by $who", ({ submitter, by }) => {
    const machine = new Machine();
    submit(machine, submitter, { task_id: "a" });
    expect(as(machine, by, { type: "cancel-task", task_id: "a" })).toMatchObject({ status: "cancelled" });
    expect(as(machine, by, { type: "retry-task", task_id: "a" })).toMatchObject({ status: "pending" });
    expect(machine.task("a").owner).toBe(submitter?.owner);
  });

  test("is skipped by another submitter's bulk change", () => {
    const machine = new Machine();
    submit(machine, ANN, { task_id: "a1" });
    submit(machine, BEN, { task_id: "b" });
    submit(machine, ANN, { task_id: "a2" });
    submit(machine, NO_OWNER, { task_id: "old" });
    const taskIds = ["a1", "b", "a2", "old"];
    expect(as(machine, BEN, { type: "change-tasks", action: "cancel", task_ids: taskIds })).toEqual({
      type: "tasks-changed",
      changed: 2,
      skipped: 2,
    });
    const cancelled = machine.tasks().filter(({ status }) => status === "cancelled");
    expect(cancelled.map(({ task_id }) => task_id)).toEqual(["old", "b"]);
  });

  test.each(["cancel", "retry"] as const)(
    "is counted but not listed in a bulk selection if the caller may not %s it",
    (action) => {
      const machine = new Machine();
      const owners = [ANN, BEN, ANN, ANN, BEN];
      for (const [at, by] of owners.entries()) submit(machine, by, { task_id: `t${at}` });
      if (action === "retry")
        as(machine, OPERATOR, {
          type: "change-tasks",
          action: "cancel",
          task_ids: owners.map((_, at) => `t${at}`),
        });
      const found: string[] = [];
      let others = 0;
      let cursor: string | undefined;
      do {
        const query: Query = {
          type: "changeable",
          action,
          limit: 2,
          by: BEN,
          ...(cursor === undefined ? {} : { cursor }),
        };
        const page = machine.coordinator.query(query) as QueryResults["changeable"];
        found.push(...page.items);
        others += page.others ?? 0;
        cursor = page.next_cursor;
      } while (cursor !== undefined);
      expect([found.sort(), others]).toEqual([["t1", "t4"], 3]);
    },
  );
});

describe("deduplication by content", () => {
  const same = { content_hash: "same" };

  test("doesn't let one owner's month-long delay affect another owner's task", () => {
    const machine = new Machine();
    submit(machine, ANN, { task_id: "squatter", ...same, delay_ms: 30 * 86_400_000, priority: -100 });
    expect(submit(machine, BEN, { task_id: "b", ...same })).toMatchObject({ task_id: "b", cached: false });
    expect(submit(machine, ANN, { task_id: "a", ...same })).toMatchObject({
      task_id: "squatter",
      cached: true,
    });
    expect(submit(machine, BEN, { task_id: "c", ...same })).toMatchObject({ task_id: "b", cached: true });
  });

  test("doesn't reveal another owner's task, even after a restart", () => {
    const machine = new Machine();
    machine.register("w");
    submit(machine, ANN, { task_id: "a", ...same });
    machine.complete(machine.grant("w", 1)[0] ?? "", "w");
    machine.coordinator.takeChanges();
    const again = new Machine(machine.records);
    again.log.push(...machine.log);
    expect(submit(again, BEN, { task_id: "b", ...same })).toMatchObject({ task_id: "b", cached: false });
    expect(submit(again, ANN, { task_id: "c", ...same })).toMatchObject({ task_id: "a", cached: true });
    expect(submit(again, OPERATOR, { task_id: "o", ...same })).toMatchObject({ cached: false });
  });

  test("matches an ownerless task for every submitter", () => {
    const machine = new Machine();
    submit(machine, NO_OWNER, { task_id: "old", ...same });
    for (const by of [ANN, BEN, OPERATOR, NO_OWNER])
      expect(submit(machine, by, { task_id: "new", ...same })).toMatchObject({
        task_id: "old",
        cached: true,
      });
  });

  test("stops matching a task once it is deleted", () => {
    const machine = new Machine();
    machine.register("w");
    submit(machine, ANN, { task_id: "a", ...same });
    machine.complete(machine.grant("w", 1)[0] ?? "", "w");
    machine.time += 1;
    machine.apply({ type: "forget-tasks", ended_before: machine.time, limit: 9 });
    expect(Array.from(machine.records.live("content"))).toEqual([]);
    expect(submit(machine, ANN, { task_id: "b", ...same })).toMatchObject({ task_id: "b", cached: false });
  });

  test("doesn't exempt another owner's submission from the backlog limit", () => {
    const machine = new Machine();
    submit(machine, ANN, { task_id: "a", ...same });
    const again = (by: Caller) =>
      machine.coordinator.backlogRefusal(
        { v: machine.v, id: "c", type: "submit-task", task: taskOf({ task_id: "b", ...same }), by },
        { tasks: 1, bytes: 1_000 },
      );
    expect([again(ANN), again(BEN)]).toEqual([undefined, expect.stringContaining("the limit is 1")]);
  });
});

describe("a worker", () => {
  test("shows its host and process ID only to its owner and to operators", () => {
    const machine = new Machine();
    const labels = { host: "db-7.internal", pid: "4711" };
    const worker = { worker_id: "gpu", boot_id: "b", max_concurrent_tasks: 2, circuits: [], labels };
    as(machine, ANN, { type: "register-worker", worker });
    for (const [by, shown] of [
      [ANN, labels],
      [OPERATOR, labels],
      [NO_OWNER, labels],
      [BEN, {}],
    ] as const) {
      const asked = by && { by };
      const one = machine.coordinator.query({ type: "worker", worker_id: "gpu", ...asked });
      const all = machine.coordinator.query({ type: "workers", limit: 10, ...asked });
      expect([one, all]).toMatchObject([{ worker_id: "gpu" }, { items: [{ worker_id: "gpu" }] }]);
      expect((one as QueryResults["worker"])?.labels).toEqual(shown);
      expect((all as QueryResults["workers"]).items[0]?.labels).toEqual(shown);
    }
  });

  test("cannot be replaced by another prover that registers under its name", () => {
    const machine = new Machine();
    register(machine, ANN, "boot-1");
    submit(machine, ANN, { task_id: "a" });
    machine.grant("gpu", 1);
    expectNotOwner(register(machine, BEN, "boot-2"));
    expectNotOwner(register(machine, BEN, "boot-1"));
    expect(machine.leases("gpu")).toEqual(["a.1"]);
    expect(machine.coordinator.workerRecord("gpu")).toMatchObject({ boot_id: "boot-1", owner: "ann" });
  });

  test("can be neither drained nor removed by another prover", () => {
    const machine = new Machine();
    register(machine, ANN, "boot-1");
    for (const type of ["drain-worker", "remove-worker"] as const)
      expectNotOwner(as(machine, BEN, { type, worker_id: "gpu" }));
    expect(machine.coordinator.workerRecord("gpu")).toMatchObject({ draining: false });
    expect(as(machine, ANN, { type: "drain-worker", worker_id: "gpu" })).toEqual({ type: "done" });
    expect(as(machine, OPERATOR, { type: "remove-worker", worker_id: "gpu" })).toEqual({ type: "done" });
    expect(register(machine, BEN, "boot-1")).toMatchObject({ created: true });
  });

  test("keeps its owner when an operator registers it", () => {
    const machine = new Machine();
    register(machine, ANN, "boot-1");
    expect(register(machine, OPERATOR, "boot-2")).toMatchObject({ type: "registered" });
    expect(register(machine, ANN, "boot-3")).toMatchObject({ type: "registered" });
  });

  test("is claimed by the next token that registers it, if it has no owner", () => {
    const machine = new Machine();
    register(machine, NO_OWNER, "boot-1");
    expect(register(machine, ANN, "boot-2")).toMatchObject({ type: "registered", created: false });
    expectNotOwner(register(machine, BEN, "boot-3"));
  });
});

describe("an operation", () => {
  test("has an owner, but returns its result to any client that resends it", () => {
    const machine = new Machine();
    as(machine, ANN, putOperation("o"));
    expect(machine.records.get("operations", "o")?.owner).toBe("ann");
    expect(as(machine, BEN, putOperation("o"))).toMatchObject({ state: "COMMITTED", log_index: 1 });
    expect(as(machine, BEN, putOperation("o", { payload: "[]" }))).toMatchObject({
      code: "operation-id-reused",
    });
  });
});

describe("with TENANTS=separate", () => {
  const SEPARATE_ANN: Caller = { owner: "ann", separate: true };
  const SEPARATE_BEN: Caller = { owner: "ben", separate: true };

  function filled(): Machine {
    const machine = new Machine();
    for (const [name, by] of [
      ["ann", SEPARATE_ANN],
      ["ben", SEPARATE_BEN],
      ["old", NO_OWNER],
    ] as const) {
      submit(machine, by, { task_id: `task-${name}` });
      const worker = { worker_id: `worker-${name}`, boot_id: "b", max_concurrent_tasks: 1 };
      as(machine, by, { type: "register-worker", worker: { ...worker, circuits: [], labels: {} } });
      as(machine, by, putOperation(`operation-${name}`));
      as(machine, by, { type: "append-event", kind: "E", body: JSON.stringify(`event-${name}`) });
    }
    return machine;
  }

  /** Returns the names of all records that the caller can see through queries and the event feed. */
  function shown(machine: Machine, by: Caller | undefined): readonly string[] {
    const { coordinator } = machine;
    const asked = by === undefined ? {} : { by };
    const queries: readonly Query[] = [
      { type: "tasks", limit: 9 },
      { type: "tasks", limit: 9, statuses: ["pending"] },
      { type: "changeable", action: "cancel", limit: 9 },
      { type: "workers", limit: 9 },
      { type: "operations", limit: 9, after: 0 },
      ...["ann", "ben", "old"].flatMap((name): readonly Query[] => [
        { type: "task", task_id: `task-${name}` },
        { type: "worker", worker_id: `worker-${name}` },
        { type: "operation", operation_id: `operation-${name}` },
      ]),
    ];
    const cursor = coordinator.feed.open(undefined, true, by);
    const texts = [
      ...queries.map((query) => JSON.stringify(coordinator.query({ ...query, ...asked }))),
      ...(cursor === undefined ? [] : (coordinator.feed.read(cursor, 99, 99_999)?.items ?? [])).map(
        ({ text }) => text,
      ),
    ];
    const names = texts.flatMap(
      (text) => text.match(/(?:task|worker|operation|event)-(?:ann|ben|old)/g) ?? [],
    );
    return [...new Set(names)].sort();
  }

  const of = (...names: readonly string[]) =>
    ["event", "operation", "task", "worker"].flatMap((kind) => names.map((name) => `${kind}-${name}`));

  test("a client sees only its own records and those without an owner, and an operator sees all", () => {
    const machine = filled();
    expect(shown(machine, SEPARATE_ANN)).toEqual(of("ann", "old"));
    expect(shown(machine, SEPARATE_BEN)).toEqual(of("ben", "old"));
    for (const by of [OPERATOR, NO_OWNER, ANN]) expect(shown(machine, by)).toEqual(of("ann", "ben", "old"));
  });

  test("records of other owners are reported as unknown", () => {
    const machine = filled();
    const nothing = (type: "cancel-task" | "retry-task", taskId: string) =>
      as(machine, SEPARATE_BEN, { type, task_id: taskId });
    expect(nothing("cancel-task", "task-ann")).toEqual(nothing("cancel-task", "no-task"));
    expect(nothing("retry-task", "task-ann")).toEqual(nothing("retry-task", "no-task"));
    for (const type of ["drain-worker", "remove-worker"] as const)
      expect(as(machine, SEPARATE_BEN, { type, worker_id: "worker-ann" })).toMatchObject({
        code: "worker-unknown",
      });
    expect(machine.task("task-ann").status).toBe("pending");
    const { coordinator } = machine;
    expect(coordinator.query({ type: "changeable", action: "cancel", limit: 9, by: SEPARATE_BEN })).toEqual({
      items: ["task-old", "task-ben"],
    });
  });

  test("a client that guesses another owner's operation id and payload does not get its result", () => {
    const machine = new Machine();
    as(machine, SEPARATE_ANN, putOperation("o"));
    expectNotOwner(as(machine, SEPARATE_BEN, putOperation("o")));
    expect(as(machine, SEPARATE_ANN, putOperation("o"))).toMatchObject({ state: "COMMITTED", log_index: 1 });
  });
});
