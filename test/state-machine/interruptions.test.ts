/** Tests a task whose proof is repeatedly interrupted by pool shutdowns. */
import { expect, test } from "vitest";
import { renderTask } from "../../src/api/render.ts";
import type { LeasePhase, TaskView } from "../../src/state-machine/index.ts";
import { PipelineMachine } from "./graphs.ts";
import { Machine } from "./machine.ts";

interface Stop {
  readonly phase?: LeasePhase;
  readonly end: "released" | "lost";
  readonly drains?: false;
}
const DRAINED: Stop = { phase: "proving", end: "released" };

/** Has a new pool lease the next task and then shut down. Returns that task's ID. */
function interrupt(machine: Machine, { phase, end, drains }: Stop = DRAINED): string {
  const [workerId, bootId] = [`w${machine.log.length}`, "boot-1"];
  const offer = { circuits: ["merkle"], labels: {}, capabilities: phase ? ["phases"] : [] };
  machine.apply({
    type: "register-worker",
    worker: { worker_id: workerId, boot_id: bootId, max_concurrent_tasks: 1, ...offer },
  });
  const [leaseId = ""] = machine.grant(workerId, 1);
  machine.apply({
    type: "start-leases",
    lease_ids: [leaseId],
    reports: phase ? [{ lease_id: leaseId, phase }] : [],
  });
  machine.pass(1_000);
  if (drains !== false) machine.apply({ type: "drain-worker", worker_id: workerId });
  if (end === "released") machine.apply({ type: "release-lease", lease_id: leaseId, worker_id: workerId });
  machine.apply({ type: "set-worker-state", worker_id: workerId, boot_id: bootId, state: "dead" });
  return leaseId.split(".")[0] ?? "";
}

function withBacklog<Kind extends Machine>(machine: Kind, priority = 0): Kind {
  machine.submit({ task_id: "t", priority });
  machine.pass(1_000);
  machine.submit({ task_id: "next" });
  return machine;
}

function afterTen<Kind extends Machine>(machine: Kind, stop?: Stop): Kind {
  for (let nth = 0; nth < 10; nth++) expect(interrupt(machine, stop)).toBe("t");
  return machine;
}

test.each<[string, string, Stop]>([
  ["release its proof", "next", DRAINED],
  ["release its proof before their drain is known", "next", { ...DRAINED, drains: false }],
  ["end while they drain", "next", { phase: "proving", end: "lost" }],
  ["report no phases and drain", "next", { end: "released" }],
  ["report no phases and have no room", "t", { end: "released", drains: false }],
  ["have only prefetched it", "t", { phase: "waiting", end: "lost" }],
])("after ten pools lease a task and %s, the head of the queue is %s", (_, first, stop) => {
  expect(interrupt(afterTen(withBacklog(new Machine()), stop))).toBe(first);
});

test("ten interruptions move even an urgent task to the back of the queue, where it stays after a restart", () => {
  const machine = afterTen(withBacklog(new Machine(), 100));
  machine.coordinator.takeChanges();
  const restarted = new Machine(machine.records);
  restarted.log.push(...machine.log);
  restarted.time = machine.time;
  expect(interrupt(restarted)).toBe("next");
});

test("interruptions never fail a task, but keep moving it to the back of the queue", () => {
  const machine = new Machine();
  machine.submit({ task_id: "t" });
  for (let nth = 0; nth < 200; nth++)
    interrupt(machine, { phase: "proving", end: nth % 2 ? "lost" : "released" });
  expect(machine.task("t")).toMatchObject({ status: "pending", attempts_spent: 0 });
  machine.submit({ task_id: "next" });
  expect([interrupt(machine), interrupt(machine)]).toEqual(["t", "next"]);
});

test("a task reports why it was moved to the back of the queue, and a retry restores its position", () => {
  const machine = afterTen(withBacklog(new Machine()));
  const waiting = () =>
    renderTask(machine.coordinator.query({ type: "task", task_id: "t" }) as TaskView).waiting;
  expect(waiting()).toMatchObject({
    interruptions: 10,
    reason: expect.stringContaining("back of the queue, because pool shutdowns interrupted it 10 times"),
  });
  machine.apply({ type: "change-tasks", action: "retry", task_ids: ["t"] });
  expect(waiting()).not.toHaveProperty("interruptions");
  expect(interrupt(machine)).toBe("t");
});

test("state machine version 12 doesn't record interruptions, but version 13 does", () => {
  const machine = new Machine();
  machine.v = 12;
  expect(interrupt(afterTen(withBacklog(machine)))).toBe("t");
  expect(machine.task("t")).not.toHaveProperty("interruptions");
  machine.v = 13;
  interrupt(machine);
  expect(machine.task("t")).toHaveProperty("interruptions");
});

test("an interrupted task stays at the back of the queue after a restore", () => {
  const machine = afterTen(withBacklog(new PipelineMachine()));
  const copy = new PipelineMachine();
  copy.time = machine.time;
  for (const line of machine.exported()) copy.apply(line);
  expect(interrupt(copy)).toBe("next");
});
