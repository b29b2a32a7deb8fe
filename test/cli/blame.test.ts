/** Tests whom `status` and the findings blame for failed tasks: the machine, the circuit or nobody. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { type Cluster, ready, startCluster } from "../cluster/harness.ts";
import { LONG_LEASES } from "../cluster/provers.ts";
import { inTerminal, troika } from "./in-process.ts";

let cluster: Cluster;
let client: Client;
beforeAll(async () => {
  cluster = await startCluster({ variables: { ...LONG_LEASES, REPLICAS: "1" } });
  await ready(cluster);
  client = createClient({ url: cluster.url });
});
afterAll(() => cluster.stop());

/** Registers a circuit and a worker for it, both with this name. */
async function fleetOf(name: string) {
  await client.circuits.put(name, { system: "external" });
  const worker = { worker_id: name, boot_id: "boot" };
  const circuits = [await client.circuits.get(name)];
  await client.workers.register({ ...worker, max_concurrent_tasks: 1, circuits, capabilities: ["files"] });
  const submit = () => client.tasks.submit(name, { input: { n: crypto.randomUUID() } });
  return {
    submit,
    /** Fails `count` tasks with this code, or proves them if there is none. Returns their IDs. */
    async work(count: number, code?: string): Promise<readonly string[]> {
      const ids = [];
      for (let nth = 0; nth < count; nth++) {
        ids.push((await submit()).task_id);
        const [{ lease_id: leaseId = "" } = {}] = await client.workers.pull(name, {
          ...worker,
          max: 1,
          wait: 10,
        });
        if (code === undefined) {
          const proof = await client.files.upload(Buffer.from("1"));
          await client.workers.complete(leaseId, { ...worker, proof });
        } else
          await client.workers.fail(leaseId, {
            ...worker,
            error_code: code,
            message: "no",
            retryable: false,
          });
      }
      return ids;
    },
    async codes(): Promise<readonly string[]> {
      const { findings } = await client.overview();
      return findings.filter(({ subject }) => subject === name).map(({ code }) => code);
    },
  };
}

test.each([
  ["prover-error", 1, ["worker-failing"]],
  ["invalid-input", 1, []],
  ["witness-failed", 0, ["circuit-failing"]],
  ["wasm-mismatch", 0, ["circuit-failing"]],
])("deleting tasks that failed with %s doesn't shift the blame", async (code, proofs, codes) => {
  const fleet = await fleetOf(`deleted-${code}`);
  await fleet.work(proofs);
  const ids = await fleet.work(10, code);
  expect(await fleet.codes()).toEqual(codes);
  for (const id of ids) await client.tasks.delete(id);
  expect(await fleet.codes()).toEqual(codes);
});

test.each([0, 1])("the first wasm-mismatch after %i proofs blames only the circuit", async (proofs) => {
  const fleet = await fleetOf(`mismatched-${proofs}`);
  await fleet.work(proofs);
  await fleet.work(1, "wasm-mismatch");
  expect.soft(await fleet.codes()).toEqual(["circuit-failing"]);
  await fleet.work(10, "wasm-mismatch");
  const { task_id } = await fleet.submit();
  expect(await fleet.codes()).toEqual(["circuit-failing"]);
  await client.tasks.cancel(task_id);
  await fleet.work(1);
  expect(await fleet.codes()).toEqual([]);
});

test("status and the warnings name a failing circuit once, and don't blame its worker", async () => {
  await (await fleetOf("fresh")).work(10, "witness-failed");
  const title = /Every recent fresh task has failed/g;
  expect.soft((await client.overview()).warnings.join("\n").match(title)).toHaveLength(1);
  const piped = (await troika("status", "--url", cluster.url)).output;
  const shown = await inTerminal(200, "status", "--url", cluster.url);
  for (const text of [piped, shown]) {
    expect.soft(text.match(title)).toHaveLength(1);
    expect.soft(text).toMatch(/^fresh +active +0/m);
    expect.soft(text).not.toMatch(/^fresh( is failing| has a problem|: .*fix the worker)/m);
  }
});
