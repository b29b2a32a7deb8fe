/**
 * Tests when a pool may permanently fail a task for having a wrong witness. The cluster is real, and the
 * workers are stubs that report failures.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { confirmsWrongWitness, UNCONFIRMED, WASM_ONLY } from "../../worker-sim/prover/second-opinion.ts";
import { type Cluster, ready, startCluster } from "../cluster/harness.ts";
import { LONG_LEASES, submitTask, TestProver } from "../cluster/provers.ts";
import { vk_hash } from "./registered.ts";

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ variables: { ...LONG_LEASES, REPLICAS: "1" } });
  await ready(cluster);
});
afterAll(() => cluster.stop());

test("a wrong witness must be confirmed by another machine, or by a second identical failure if none is online", async () => {
  const job = { circuit: "merkle", task_id: await submitTask(cluster) };
  const client = createClient({ url: cluster.url });
  const isFinalFor = (id: string, fingerprint = "same") =>
    confirmsWrongWitness(client, id, { ...job, fingerprint }, new AbortController().signal);
  const first = new TestProver(cluster, "first");
  await first.register({ labels: { host: "a" } });
  const { lease_id } = await first.takeOne();
  expect(await isFinalFor("first", "corrupted")).toBe(false);
  await first.fail(lease_id, { error_code: UNCONFIRMED, cause: "machine" });
  expect(await isFinalFor("first")).toBe(false);
  expect(await isFinalFor("first")).toBe(true);

  for (const [id, host] of Object.entries({ restarted: "a", second: "b", third: "c" }))
    await new TestProver(cluster, id).register({ labels: { host } });
  expect(await Promise.all(["first", "restarted", "second"].map((id) => isFinalFor(id)))).toEqual([
    false,
    false,
    true,
  ]);
});

test.each([
  ["no-proof", "is neither waited for nor a confirmation", true],
  ["proof-invalid", "is neither waited for nor a confirmation", true],
  ["timed-out", "is still waited for", false],
])("a worker whose attempt ended with %s %s", async (errorCode, _, expected) => {
  const client = createClient({ url: cluster.url });
  const { task_id } = await client.tasks.submit("preimage", { input: { preimage: ["7", "8"] } });
  const job = { circuit: "preimage", task_id, fingerprint: "same" };
  const isFinal = () => confirmsWrongWitness(client, "built-in", job, new AbortController().signal);
  const native = new TestProver(cluster, errorCode);
  await native.register({ circuits: [{ name: "preimage", vk_hash }] });
  const { lease_id } = await native.takeOne();
  if (errorCode === "proof-invalid")
    expect((await native.complete(lease_id, { proof: { pi_a: [] }, public_inputs: ["1"] })).body.code).toBe(
      errorCode,
    );
  else await native.fail(lease_id, { error_code: errorCode });
  expect([await isFinal(), await isFinal()]).toEqual([false, expected]);
  await client.tasks.cancel(task_id);
  await native.remove();
});

test("a pool that can't read a task's attempts still confirms a wrong witness within a few more attempts", async () => {
  const ids = Array.from({ length: 5 }, (_, at) => `hidden-${at}`);
  for (const id of ids) await new TestProver(cluster, id).register();
  // Use a random task ID to simulate another tenant's task. To a pool, both look like a task that doesn't
  // exist.
  const job = { circuit: "merkle", task_id: crypto.randomUUID(), fingerprint: "same" };
  const client = createClient({ url: cluster.url });
  const isFinalAt = (id: string, attempt: number) =>
    confirmsWrongWitness(client, id, { ...job, attempt }, new AbortController().signal);
  expect(await isFinalAt("hidden-0", 100)).toBe(false);
  expect(await isFinalAt("hidden-1", 1)).toBe(false);
  expect(await isFinalAt("hidden-1", 2)).toBe(false);
  expect(await isFinalAt("hidden-1", 5)).toBe(true);
});

test("a mismatched wasm doesn't fail a task until workers that may not use the wasm have tried it", async () => {
  const client = createClient({ url: cluster.url });
  const { task_id } = await client.tasks.submit("preimage", { input: { preimage: ["9", "9"] } });
  const job = { circuit: "preimage", task_id, fingerprint: "same", wasm: "mismatched" } as const;
  const isFinalFor = (id: string) => confirmsWrongWitness(client, id, job, new AbortController().signal);
  async function join(id: string, capabilities = [WASM_ONLY]) {
    const worker = new TestProver(cluster, id);
    await worker.register({ circuits: [{ name: "preimage", vk_hash }], capabilities });
    return worker;
  }

  const first = await join("wasm-1");
  expect.soft(await isFinalFor("wasm-1")).toBe(true);
  const others = [await join("wasm-2"), await join("wasm-3")];
  expect(await isFinalFor("wasm-1")).toBe(false);
  await first.fail((await first.takeOne()).lease_id, { error_code: UNCONFIRMED, cause: "machine" });
  expect(await isFinalFor("wasm-2")).toBe(true);

  const command = await join("command", []);
  expect(await isFinalFor("wasm-2")).toBe(false);
  await command.fail((await command.takeOne()).lease_id, { error_code: "no-proof" });
  expect(await isFinalFor("wasm-2")).toBe(true);
  await client.tasks.cancel(task_id);
  for (const worker of [first, command, ...others]) await worker.remove();
});
