/** Tests a client that a third-party generator builds from `/openapi.json`. */
import { OpenAPIClientAxios } from "openapi-client-axios";
import { groth16 } from "snarkjs";
import { afterAll, beforeAll, expect, it } from "vitest";
import type { Prover } from "../../worker-sim/contract/prover.ts";
import { createProver } from "../../worker-sim/prover/thread-prover.ts";
import { type Cluster, ready, startCluster } from "./harness.ts";
import { LONG_LEASES, prove, TestProver } from "./provers.ts";

type Call = (
  parameters?: Readonly<Record<string, unknown>> | null,
  body?: unknown,
) => Promise<{ readonly status: number; readonly data: Record<string, unknown> }>;

let cluster: Cluster;
let prover: Prover;
beforeAll(async () => {
  cluster = await startCluster({ variables: LONG_LEASES });
  prover = createProver({ threads: 1 });
  await ready(cluster);
});
afterAll(async () => {
  await prover.close();
  await cluster.stop();
});

it("submits a task and reads its proof and key, and snarkjs verifies the proof", async () => {
  const definition = await (await cluster.fetch("/openapi.json")).json();
  const api = new OpenAPIClientAxios({
    definition: definition as never,
    withServer: { url: cluster.url },
  });
  const client = (await api.init()) as unknown as Record<
    "submitTask" | "getTask" | "getTaskProof" | "getCircuit" | "listTasks",
    Call
  >;
  const submitted = await client.submitTask(
    { circuit: "merkle" },
    { leaves: ["0x01", "0x02"], leaf_index: 1 },
  );
  expect(submitted).toMatchObject({ status: 202, data: { success: true, status: "pending" } });
  const { task_id } = submitted.data;

  const worker = new TestProver(cluster, "worker-1");
  await worker.register();
  const lease = await worker.takeOne();
  expect(lease.task_id).toBe(task_id);
  expect((await worker.complete(lease.lease_id, await prove(prover, lease))).status).toBe(200);

  const { data: task } = await client.getTask({ task_id, wait: 5 });
  expect(task).toMatchObject({ task_id, status: "completed" });
  const { data: proof } = await client.getTaskProof({ task_id });
  const { data: circuit } = await client.getCircuit({ circuit: "merkle" });
  expect(await groth16.verify(circuit.verifying_key, task.public_inputs as string[], proof)).toBe(true);
  const { data: list } = await client.listTasks({ status: "completed", limit: 10 });
  expect(list.items).toHaveLength(1);
});
