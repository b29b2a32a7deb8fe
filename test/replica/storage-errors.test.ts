/** Tests which storage errors end a replica's instance. */
import { afterEach, expect, test } from "vitest";
import { taskOf } from "../state-machine/machine.ts";
import { checkpoint, prove, readTask } from "./damage.ts";
import { Group, NAMES } from "./harness.ts";

let group: Group;
afterEach(() => group.release());

/** Makes the leader's next statement that matches `pattern` fail. */
function failOnce(pattern: RegExp): void {
  const { leader, platform } = group;
  platform.beforeStatement = ({ name }, query) => {
    if (name !== leader || !pattern.test(query)) return;
    platform.beforeStatement = () => {};
    throw new Error("disk I/O error: SQLITE_IOERR");
  };
}

test("a failed read during a pull ends the instance, so the task isn't lost from the queue", async () => {
  group = await Group.founded();
  const worker = { worker_id: "w", boot_id: "b" };
  const capacity = { max_concurrent_tasks: 1, circuits: ["merkle"], labels: {} };
  await group.apply({ type: "register-worker", worker: { ...worker, ...capacity } });
  await group.apply({ type: "submit-task", task: taskOf({ task_id: "waiting" }) });
  await checkpoint(group, NAMES);
  const instance = group.platform.instance(group.leader);
  failOnce(/FROM live_0 WHERE number/);
  void group.pull({ ...worker, max: 1, wait_ms: 0 }).catch(() => {});
  await group.time.pass(5_000);
  expect(instance.destroyed).toBe(true);
  await readTask(group, instance.name, "waiting");
  const pulled = await group.time.outcome(group.pull({ ...worker, max: 1, wait_ms: 0 }));
  expect(pulled).toMatchObject({ outcome: { leases: [{ task_id: "waiting" }] } });
});

test("a failed query fails only its request, and doesn't count as damage", async () => {
  group = await Group.founded();
  await prove(group, "old");
  await checkpoint(group, NAMES);
  const instance = group.platform.instance(group.leader);
  failOnce(/FROM tasks_0/);
  await expect(readTask(group, group.leader, "old")).rejects.toThrow("SQLITE_IOERR");
  expect(await readTask(group, group.leader, "old")).toMatchObject({ result: { status: "completed" } });
  await group.time.pass(2_000);
  expect(instance.destroyed).toBe(false);
  expect(group.logs.filter((line) => line.includes("damaged"))).toEqual([]);
});
