/** Tests that the leader limits how many large inputs it loads into memory at a time. */
import { expect, onTestFinished, test } from "vitest";
import { taskOf } from "../state-machine/machine.ts";
import { Group } from "./harness.ts";

const WORKER = { boot_id: "b", max_concurrent_tasks: 9, circuits: ["merkle"], labels: {} };

test("tasks with large inputs are granted to waiting workers a few at a time", async () => {
  const group = await Group.founded();
  onTestFinished(() => group.release());
  const ids = ["a", "b", "c", "d", "e", "f"];
  for (const workerId of ids)
    await group.apply({ type: "register-worker", worker: { ...WORKER, worker_id: workerId } });
  const pulls = Promise.all(
    ids.map((workerId) => group.pull({ worker_id: workerId, boot_id: "b", max: 4, wait_ms: 5_000 })),
  );
  const items = Array.from({ length: 24 }, (_, index) => ({
    index,
    task: taskOf({ task_id: `t${index}`, input_bytes: 1_000_000 }),
  }));
  const { index } = await group.apply({ type: "submit-batch", items });
  for (const response of await group.time.outcome(pulls))
    expect(response).toHaveProperty("outcome.leases.length", 4);
  const { disk } = group.platform.instance(group.leader);
  expect(disk.exec("SELECT 1 FROM log WHERE first > ?", [index]).rows).toHaveLength(ids.length);
});

test("concurrent completions all succeed, but their responses include new tasks only as memory allows", async () => {
  const group = await Group.founded();
  onTestFinished(() => group.release());
  const worker = { worker_id: "a", boot_id: "b" };
  await group.apply({ type: "register-worker", worker: { ...WORKER, ...worker, max_concurrent_tasks: 99 } });
  for (let nth = 0; nth < 20; nth++)
    await group.apply({ type: "submit-task", task: taskOf({ task_id: `t${nth}`, input_bytes: 1_000_000 }) });
  await group.apply({ type: "grant-leases", ...worker, max: 4, nonce: "" });
  const proof = { worker_id: "a", proof: {}, proof_digest: "d", next: { max: 4, boot_id: "b", nonce: "" } };
  const complete = (nth: number) =>
    group.propose({ type: "complete-lease", lease_id: `t${nth}.1`, ...proof });
  const responses = await group.time.outcome(Promise.all([0, 1, 2].map(complete)));
  responses.push(await group.time.outcome(complete(3)));
  for (const [nth, leases] of [4, 0, 0, 4].entries())
    expect(responses[nth]).toHaveProperty("outcome.leases.length", leases);
});
