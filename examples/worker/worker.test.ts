/** The Worker and its Workflow run on miniflare, with a real cluster and a real pool behind the binding. */
import { startCluster, type TestCluster } from "troika/testing";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { createTestHarness, type TestHarness } from "wrangler";

let cluster: TestCluster;
let worker: TestHarness;

beforeAll(async () => {
  cluster = await startCluster({ pool: true, variables: { REPLICAS: "1" } });
  worker = createTestHarness({
    root: import.meta.dirname,
    workers: [
      { configPath: "wrangler.toml", env: "local" },
      { configPath: "local/wrangler.toml", env: "local", vars: { TROIKA_URL: cluster.url } },
    ],
  });
  await worker.listen();
});

afterAll(async () => {
  await worker?.close();
  await cluster?.close();
});

const post = (body: string) => worker.fetch("/proofs", { method: "POST", body });

/**
 * Pauses the circuit and orders a proof, so that the task stays pending. Its Workflow skips all delays, and
 * its first step fails ten times.
 */
async function pausedOrder(preimage: readonly string[]) {
  await cluster.client.circuits.pause("preimage");
  const workflows = await worker.getWorker().introspectWorkflow("ORDERS");
  onTestFinished(() => workflows.dispose());
  await workflows.modifyAll(async (steps) => {
    await steps.disableSleeps();
    await steps.disableRetryDelays();
    await steps.mockStepError({ name: "wait 1" }, new Error("unreachable"), 10);
  });
  const response = await post(JSON.stringify({ preimage }));
  expect(response.status).toBe(202);
  const { id, task_id } = (await response.json()) as { id: string; task_id: string };
  const [workflow] = await workflows.get();
  const read = async () =>
    (await worker.fetch(`/proofs/${id}`)).json() as Promise<{ output: { proof: object } }>;
  return { task_id, workflow, read };
}

test("an order survives several steps and an outage, and produces a valid proof", async () => {
  const { task_id, workflow, read } = await pausedOrder(["17", "23"]);
  expect(await workflow?.waitForStepResult({ name: "wait 1" })).toMatchObject({ status: "pending" });
  await cluster.stop("coordinator-1");
  const failures = () => cluster.logs.filter((line) => line.includes(task_id) && /status\W+50\d/.test(line));
  await expect.poll(() => failures().length).toBeGreaterThan(0);
  await cluster.start("coordinator-1");
  await cluster.client.circuits.resume("preimage");
  await expect.poll(read).toMatchObject({ status: "complete" });
  const { output } = await read();
  expect(await cluster.client.circuits.verify({ circuit: "preimage", ...output })).toMatchObject({
    valid: true,
  });
});

test("an order reports that its task was canceled", async () => {
  const { task_id, read } = await pausedOrder(["1", "2"]);
  await cluster.client.tasks.cancel(task_id);
  await expect.poll(read).toMatchObject({ status: "errored", error: expect.stringContaining("cancelled") });
});

test("invalid input and unknown orders return client errors", async () => {
  for (const body of ["{", '{"preimage":"17"}']) expect([400, 422]).toContain((await post(body)).status);
  expect((await worker.fetch("/proofs/unknown")).status).toBe(404);
});
