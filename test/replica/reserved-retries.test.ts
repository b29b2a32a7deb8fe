/** Tests the leader's behavior while a task's retry is reserved for a worker that isn't polling. */
import { afterEach, expect, test, vi } from "vitest";
import { Pulls } from "../../src/replica/leader/pulls.ts";
import { WORK } from "../../src/replica/leader/work-notifications.ts";
import { Machine, taskOf } from "../state-machine/machine.ts";
import { Group, NAMES } from "./harness.ts";

let group: Group | undefined;
afterEach(() => {
  vi.restoreAllMocks();
  group?.release();
  group = undefined;
});

test("the leader checks each waiting worker only once per event", () => {
  const machine = new Machine();
  machine.register("busy", { slots: 1 });
  machine.submit({ task_id: "long" });
  machine.grant("busy", 1);
  const workers = ["a", "b", "c"];
  machine.submit({ task_id: "kept", max_attempts: 4 });
  for (const workerId of workers) {
    machine.register(workerId);
    for (const leaseId of machine.grant(workerId, 1)) machine.fail(leaseId, workerId);
    machine.time = machine.task("kept").not_before ?? 0;
  }
  machine.time += 20_000;
  const considered = vi.spyOn(machine.coordinator, "grantable");
  const pulls = new Pulls({
    term: 1,
    raft: { entryTime: machine.time },
    applier: { stateMachine: machine.coordinator, index: 1 },
    propose: () => Promise.reject(new Error("there is nothing to grant")),
    wake: () => {},
  });
  for (const workerId of workers)
    void pulls.pull(
      { command_id: workerId, worker_id: workerId, boot_id: "boot-1", max: 1, wait_ms: 60_000 },
      0,
    );
  pulls.offerAll(0);
  considered.mockClear();
  pulls.offerAll(1);
  expect(considered).toHaveBeenCalledTimes(workers.length);
});

test("a connected worker is notified of a retry once its reservation for an absent worker expires", async () => {
  group = await Group.founded({ variables: { SLEEP_AFTER_MS: "5000" } });
  const present = { worker_id: "present", boot_id: "b" };
  for (const workerId of ["present", "absent"]) {
    const worker = {
      ...present,
      worker_id: workerId,
      max_concurrent_tasks: 1,
      circuits: ["merkle"],
      labels: {},
    };
    await group.apply({ type: "register-worker", worker });
  }
  const told: string[] = [];
  const socket: Partial<WebSocket> = {
    readyState: WebSocket.OPEN,
    deserializeAttachment: () => present,
    send: (text) => void told.push(String(text)),
    close: () => {},
  };
  group.platform.sockets = [socket as WebSocket];
  for (const name of NAMES) group.platform.instance(name).destroy();
  await group.time.outcome(group.read(group.leader));
  await group.apply({ type: "submit-task", task: taskOf({ task_id: "t", max_attempts: 9 }) });
  const pulled = await group.time.outcome(group.pull({ ...present, max: 1, wait_ms: 0 }));
  if (pulled.type !== "applied" || pulled.outcome.type !== "granted") throw new Error(JSON.stringify(pulled));
  const { lease_id = "" } = pulled.outcome.leases[0] ?? {};
  const failure = { error_code: "e", message: "", retryable: true };
  await group.apply({ type: "fail-lease", lease_id, worker_id: "present", ...failure });
  await group.time.outcome(group.pull({ ...present, max: 1, wait_ms: 0 }));
  told.length = 0;
  await group.time.pass(20_000);
  expect(told).toContain(WORK);
});
