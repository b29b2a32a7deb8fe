/** Tests what the state machine remembers in order to blame the right party for failed tasks. */
import { describe, expect, test, vi } from "vitest";
import { isFlagged } from "../../src/api/failing-worker.ts";
import { renderWorker } from "../../src/api/render.ts";
import { WorkerLiveness } from "../../src/replica/leader/worker-liveness.ts";
import { RULE } from "../../src/state-machine/rules.ts";
import { createMemoryRecords } from "../support/memory-records.ts";
import { Machine, START, TABLES } from "./machine.ts";

const HOUR_MS = 3_600_000;

/** Submits tasks and fails them with a final error, one at a time. Returns their IDs. */
function rejectInputs(machine: Machine, count: number, code = "invalid-input", workerId = "w"): string[] {
  return Array.from({ length: count }, () => {
    const taskId = `bad-${machine.log.length}`;
    machine.submit({ task_id: taskId });
    failNext(machine, code, workerId);
    return taskId;
  });
}

const failing = (machine: Machine) => machine.coordinator.failingCircuits(machine.time);

function storedRuns({ coordinator, records }: Machine) {
  coordinator.takeChanges();
  return records.get("meta", "meta")?.failed_runs;
}

/** Returns another replica, which has loaded a copy of the machine's records. */
function restarted({ coordinator, records, log, time, v }: Machine): Machine {
  coordinator.takeChanges();
  const copy = createMemoryRecords();
  for (const table of TABLES) for (const [key, record] of records.live(table)) copy.put(table, key, record);
  return Object.assign(new Machine(copy), { log: [...log], time, v });
}

function withCircuit(rules?: number): Machine {
  const machine = new Machine();
  machine.v = rules ?? machine.v;
  machine.apply({
    type: "put-circuit",
    circuit: { name: "merkle", vk_hash: "hash", digest: "digest" },
    definition: { system: "groth16", verifying_key: {} },
  });
  return machine;
}

function failNext(machine: Machine, code: string, workerId = "w"): void {
  const [leaseId = ""] = machine.grant(workerId, 1);
  const failure = { error_code: code, message: "no", retryable: false };
  machine.apply({ type: "fail-lease", lease_id: leaseId, worker_id: workerId, ...failure });
}

function proveAndDelete(machine: Machine, taskId: string): void {
  machine.submit({ task_id: taskId });
  const [leaseId = ""] = machine.grant("w", 1);
  machine.complete(leaseId, "w");
  machine.apply({ type: "delete-task", task_id: taskId });
  expect(machine.coordinator.task(taskId)).toBeUndefined();
}

test.each([1, 90])(
  "a proof %i minutes after a mismatch ends the finding, even if it is deleted",
  (minutes) => {
    const machine = withCircuit();
    machine.register("w");
    proveAndDelete(machine, "earlier");
    machine.submit({ task_id: "mismatched" });
    failNext(machine, "wasm-mismatch");
    machine.pass(minutes * 60_000);
    expect(machine.coordinator.failingCircuits(machine.time)).toEqual(["merkle"]);
    proveAndDelete(machine, "later");
    expect(machine.coordinator.failingCircuits(machine.time)).toEqual([]);
  },
);

test("the state forgets a circuit's failures once they no longer count", () => {
  const machine = withCircuit();
  machine.register("w");
  rejectInputs(machine, 3);
  const keptAfter = (hours: number) => {
    machine.pass(hours * HOUR_MS);
    machine.submit({ task_id: `other-${hours}`, circuit: "other" });
    machine.apply({ type: "cancel-task", task_id: `other-${hours}` });
    return storedRuns(machine)?.map(([circuit]) => circuit);
  };
  expect([keptAfter(23), keptAfter(1)]).toEqual([["merkle"], undefined]);
});

test("a retried task's mismatch is a finding at once", () => {
  const machine = withCircuit();
  machine.register("w");
  machine.submit({ task_id: "retried" });
  failNext(machine, "witness-failed");
  expect(machine.coordinator.failingCircuits(machine.time)).toEqual([]);
  machine.apply({ type: "retry-task", task_id: "retried" });
  failNext(machine, "wasm-mismatch");
  expect(machine.coordinator.failingCircuits(machine.time)).toEqual(["merkle"]);
});

test("a circuit is blamed if the one worker that receives its tasks proves other circuits", () => {
  const machine = withCircuit();
  machine.register("w", { circuits: ["merkle", "other"] });
  machine.register("idle");
  for (let nth = 0; nth < 10; nth++) {
    rejectInputs(machine, 1, "exit-65");
    machine.submit({ task_id: `good-${nth}`, circuit: "other" });
    machine.complete(machine.grant("w", 1)[0] ?? "", "w");
  }
  expect(machine.coordinator.brokenWorkers(machine.time)).toEqual([]);
  expect(failing(machine)).toEqual(["merkle"]);
});

test("a circuit whose only proof loaded a key days ago isn't blamed for bad inputs", () => {
  const machine = withCircuit();
  const worker = { worker_id: "w", boot_id: "boot-1", circuits: ["merkle"], labels: {} };
  machine.apply({
    type: "register-worker",
    worker: { ...worker, max_concurrent_tasks: 1, capabilities: ["phases"] },
  });
  machine.submit({ task_id: "good" });
  const [leaseId = ""] = machine.grant("w", 1);
  const leases = [{ lease_id: leaseId, phase: "proving" as const, load_allowance_ms: 60_000 }];
  const leader = new WorkerLiveness(machine.coordinator, 3_600_000, START);
  const response = leader.heartbeat({ ...worker, leases }, machine.time);
  for (const command of "propose" in response ? response.propose : []) machine.apply(command);
  machine.complete(leaseId, "w");
  machine.pass(3 * 86_400_000);
  rejectInputs(machine, 19);
  expect(machine.coordinator.failingCircuits(machine.time)).toEqual([]);
});

test("a damaged page of earlier history can't keep a replica from applying a task's failure", () => {
  const machine = withCircuit();
  machine.register("w");
  machine.submit({ task_id: "old", circuit: "other" });
  machine.pass(3 * 24 * HOUR_MS);
  machine.submit({ task_id: "new" });
  const replica = restarted(machine);
  const get = replica.records.get.bind(replica.records);
  vi.spyOn(replica.records, "get").mockImplementation((table, key) => {
    const record = get(table, key);
    if (table === "history" && JSON.stringify(record)?.includes('"other"')) throw new Error("wrong checksum");
    return record;
  });
  failNext(replica, "invalid-input");
  expect(replica.coordinator.task("new")?.status).toBe("failed");
});

describe("a circuit that has been proved", () => {
  function proved(rules?: number): Machine {
    const machine = withCircuit(rules);
    machine.register("w");
    proveAndDelete(machine, "trial");
    return machine;
  }

  test("is failing from its twentieth failure in a row until its next proof", () => {
    const machine = proved();
    rejectInputs(machine, 19);
    expect(failing(machine)).toEqual([]);
    rejectInputs(machine, 1);
    expect(failing(machine)).toEqual(["merkle"]);
    proveAndDelete(machine, "fixed");
    rejectInputs(machine, 19);
    expect(failing(machine)).toEqual([]);
  });

  test("is judged only by the last day", () => {
    const machine = proved();
    rejectInputs(machine, 5);
    machine.pass(23 * HOUR_MS);
    rejectInputs(machine, 15);
    expect(failing(machine)).toEqual(["merkle"]);
    machine.pass(HOUR_MS);
    expect(failing(machine)).toEqual([]);
  });

  test("isn't blamed for ten bad inputs, however often they are retried", () => {
    const machine = proved();
    const taskIds = rejectInputs(machine, 10);
    for (const taskId of [...taskIds, ...taskIds]) {
      machine.apply({ type: "retry-task", task_id: taskId });
      failNext(machine, "invalid-input");
    }
    expect(failing(machine)).toEqual([]);
  });

  test("isn't blamed for steps that failed with their parent", () => {
    const machine = proved();
    machine.submit({ task_id: "parent" });
    for (let nth = 0; nth < 30; nth++) machine.submit({ task_id: `step-${nth}`, after: { input: "parent" } });
    failNext(machine, "invalid-input");
    machine.pass(1_000);
    expect(machine.tasks().filter(({ status }) => status === "failed")).toHaveLength(31);
    expect(failing(machine)).toEqual([]);
  });

  test.each(["exit-65", "invalid-input"])("isn't blamed for one machine's %s during a long proof", (code) => {
    const machine = proved();
    machine.register("broken");
    rejectInputs(machine, 1);
    machine.submit({ task_id: "long" });
    machine.grant("w", 1);
    rejectInputs(machine, 40, code, "broken");
    expect(failing(machine)).toEqual([]);
  });

  test("is blamed for invalid inputs beside an idle worker, but for other errors only once two workers have them", () => {
    const machine = proved();
    machine.register("other");
    rejectInputs(machine, 20, "exit-65");
    expect(failing(machine)).toEqual([]);
    expect(machine.coordinator.brokenWorkers(machine.time)).toMatchObject([{ worker_id: "w" }]);
    rejectInputs(machine, 1, "exit-65", "other");
    expect(failing(machine)).toEqual(["merkle"]);
    rejectInputs(machine, 20);
    expect(failing(machine)).toEqual(["merkle"]);
  });

  test.each([RULE.storesFailedRuns - 1, RULE.storesFailedRuns])(
    "is still failing after a restart under rules %i",
    (rules) => {
      const machine = proved(rules);
      rejectInputs(machine, 19);
      expect(failing(restarted(machine))).toEqual([]);
      rejectInputs(machine, 1);
      expect(failing(restarted(machine))).toEqual(["merkle"]);
      machine.pass(24 * HOUR_MS);
      expect(failing(restarted(machine))).toEqual([]);
    },
  );

  test("isn't blamed after a restart for failures that a deleted proof has followed", () => {
    const machine = proved(RULE.storesFailedRuns - 1);
    rejectInputs(machine, 20);
    proveAndDelete(machine, "fixed");
    expect(failing(restarted(machine))).toEqual([]);
  });

  test("starts afresh when an upgrade is finalized, so that replicas that remember more store the same", () => {
    const machine = proved(RULE.storesFailedRuns - 1);
    rejectInputs(machine, 1, "wasm-mismatch");
    const other = restarted(machine);
    expect([failing(machine), storedRuns(machine)]).toEqual([["merkle"], undefined]);
    for (const replica of [machine, other]) {
      replica.v = RULE.storesFailedRuns;
      replica.register("w");
      expect([failing(replica), storedRuns(replica)]).toEqual([[], undefined]);
    }
  });

  test("can't keep a replica from starting or finalizing if the record of a failed task is damaged", () => {
    const machine = proved(RULE.storesFailedRuns - 1);
    const [damaged] = rejectInputs(machine, 1);
    const { records, log, time } = restarted(machine);
    const get = records.get.bind(records);
    vi.spyOn(records, "get").mockImplementation((table, key) => {
      if (key === damaged) throw new Error("wrong checksum");
      return get(table, key);
    });
    const replica = Object.assign(new Machine(records), { log, time, v: RULE.storesFailedRuns });
    replica.register("w");
    expect(failing(replica)).toEqual([]);
  });
});

test.each([
  [RULE.remembersFinalErrors - 1, undefined],
  [RULE.remembersFinalErrors, { circuit: "merkle", blames: "input" }],
])("under rules %i, a worker's record keeps %o of its last final error", (rules, kept) => {
  const machine = new Machine();
  machine.v = rules;
  machine.register("w");
  rejectInputs(machine, 1);
  machine.register("w");
  expect(machine.records.get("workers", "w")?.last_final).toEqual(kept);
});

test("a worker isn't shown as failing because of deferred mismatches", () => {
  const machine = new Machine();
  machine.register("w");
  for (let nth = 0; nth < 12; nth++) {
    machine.submit({ task_id: `t${nth}` });
    const [leaseId = ""] = machine.grant("w", 1);
    const failure = { error_code: "mismatch-deferred", message: "no", retryable: true };
    machine.apply({ type: "fail-lease", lease_id: leaseId, worker_id: "w", cause: "machine", ...failure });
  }
  const workers = machine.coordinator.workers().map(renderWorker);
  expect(workers).toMatchObject([{ failing: { failures: 12, blames: "circuit" } }]);
  expect(workers.map(isFlagged)).toEqual([false]);
  expect(machine.coordinator.brokenWorkers(machine.time)).toEqual([]);
});
