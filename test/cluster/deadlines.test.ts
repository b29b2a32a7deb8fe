/** Tests task deadlines and worker pauses. These take seconds of real time, so the tests run concurrently. */
import { expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { startClusterForTest } from "./harness.ts";
import { attemptsOf, submitTask, TestProver, taskOf } from "./provers.ts";

/** Leases are long because the test provers send no regular heartbeats. */
const variables = { BENCH: "on", LEASE_MS: "600000" };

test.concurrent("deadline: the task expires, and its prover is told to stop", async (context) => {
  const cluster = await startClusterForTest(context, { variables });
  const prover = new TestProver(cluster, "prover", 10);
  await prover.register();
  // Leave five seconds for the next three requests, which can be slow on a busy machine and must all finish
  // before the deadline.
  const deadline = new Date(Date.now() + 5_000).toISOString();
  const working = await submitTask(cluster, { deadline });
  const { lease_id } = await prover.takeOne();
  const waiting = await submitTask(cluster, { deadline, delay_ms: 100 });
  expect((await taskOf(cluster, waiting)).deadline).toBe(deadline);
  for (const taskId of [working, waiting]) {
    const { body } = await cluster.json(`/api/v1/tasks/${taskId}?wait=25`);
    expect(body).toMatchObject({ status: "expired", error: `expired: no proof before ${deadline}` });
  }
  expect(await attemptsOf(cluster, working)).toMatchObject([{ outcome: "expired" }]);
  expect((await prover.heartbeat([lease_id])).body.leases).toEqual([{ lease_id, directive: "cancel" }]);
});

test.concurrent("a submission that is retried after its deadline receives the original response", async (context) => {
  const cluster = await startClusterForTest(context, { variables: { ...variables, SLEEP_AFTER_MS: "500" } });
  const client = createClient({ url: cluster.url });
  // Leave enough time for the first submission to arrive before the deadline, even on a busy machine.
  const deadline = new Date(Date.now() + 5_000).toISOString();
  const options = { idempotency_key: "late" };
  const send = () =>
    Promise.all([
      client.tasks.submit("noop", { data: "late", deadline }, options),
      client.tasks.batch([{ circuit: "noop", input: { data: "later" }, deadline }], options),
    ]);
  const [{ task_id, status }, { items }] = await send();
  expect((await client.tasks.wait(task_id)).status).toBe("expired");
  expect(await send()).toMatchObject([{ task_id, status }, { items }]);
  await expect(client.tasks.submit("noop", { data: "late", deadline })).rejects.toThrow(
    "must be in the future",
  );
});

test.concurrent("a worker that fails ten tasks in a row is paused with a reason, but still receives other tasks", async (context) => {
  const cluster = await startClusterForTest(context, { variables });
  const prover = new TestProver(cluster, "prover", 10);
  await prover.register();
  await Promise.all(Array.from({ length: 10 }, () => submitTask(cluster)));
  for (const { lease_id } of await prover.take(10)) await prover.fail(lease_id);
  const { paused } = (await prover.view()).body as { paused?: { until: string; reason: string } };
  expect(paused?.reason).toMatch(/this worker's last 10 tasks failed/);
  // The priority puts this task ahead of the failed ones, whose backoff may have ended by now.
  const other = await submitTask(cluster, { priority: 100 });
  expect((await prover.pull()).body.leases).toMatchObject([{ task_id: other, attempt: 1 }]);
});
