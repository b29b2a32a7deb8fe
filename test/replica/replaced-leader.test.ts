/**
 * Tests how a leader that was replaced while suspended responds to workers before it notices. Its state is
 * missing the latest registrations and leases.
 */
import { afterEach, beforeEach, expect, test } from "vitest";
import type { Declined, HeartbeatResult } from "../../src/protocol/rpc.ts";
import type { Refused } from "../../src/state-machine/outcomes.ts";
import { taskOf } from "../state-machine/machine.ts";
import { Group } from "./harness.ts";

type Heard = { readonly type: "answer"; readonly result: HeartbeatResult } | Refused | Declined;

const SUSPENDED_MS = 2_000;
const register = (workerId: string, bootId: string) =>
  ({
    type: "register-worker",
    worker: {
      worker_id: workerId,
      boot_id: bootId,
      max_concurrent_tasks: 1,
      circuits: ["merkle"],
      labels: {},
    },
  }) as const;

let group: Group;
let replaced: string;
beforeEach(async () => {
  group = await Group.founded();
  await group.apply(register("restarted", "b1"));
  await group.apply(register("working", "b1"));
  replaced = group.leader;
  group.time.stall(SUSPENDED_MS, replaced);
  const { seen, time } = group;
  await time.until("another leader", SUSPENDED_MS, () => seen.leader !== replaced && seen.commit > 0);
});
afterEach(() => group.release());

function beat(workerId: string, bootId: string, ...leaseIds: readonly string[]): Promise<Heard> {
  const leases = leaseIds.map((leaseId) => ({ lease_id: leaseId }));
  return group.time.outcome(
    group.call<Heard>(replaced, "/heartbeat", { worker_id: workerId, boot_id: bootId, leases }),
  );
}

test("a deposed leader does not tell a newly registered worker that it is unknown", async () => {
  await group.apply(register("new", "b1"));
  expect(await beat("new", "b1")).toMatchObject({ type: "not-leader" });
});

test("a deposed leader does not tell a restarted worker that another process has replaced it", async () => {
  await group.apply(register("restarted", "b2"));
  expect(await beat("restarted", "b2")).toMatchObject({ type: "not-leader" });
});

test("a deposed leader does not tell a worker that a lease from the new leader is lost", async () => {
  await group.apply({ type: "submit-task", task: taskOf({ task_id: "t1" }) });
  const pulled = await group.time.outcome(
    group.pull({ worker_id: "working", boot_id: "b1", max: 1, wait_ms: 0 }),
  );
  if (pulled.type !== "applied" || pulled.outcome.type !== "granted") throw new Error(JSON.stringify(pulled));
  const [lease] = pulled.outcome.leases;
  expect(await beat("working", "b1", lease?.lease_id ?? "")).toMatchObject({ type: "not-leader" });
});

test("a deposed leader does not reject a newly registered worker's pull or socket as unknown", async () => {
  await group.apply(register("new", "b1"));
  const pull = { command_id: "c1", worker_id: "new", boot_id: "b1", max: 1, wait_ms: 0 };
  const waits = group.platform.fetch(replaced, "/hints?worker_id=new&boot_id=b1", "");
  const pulled = await group.time.outcome(group.call<Heard>(replaced, "/pull", pull));
  // This response makes the router retry the pull at the new leader.
  expect(pulled).toMatchObject({ type: "outcome-unknown" });
  expect(await (await group.time.outcome(waits)).json()).toMatchObject({ type: "not-leader" });
});
