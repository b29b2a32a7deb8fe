/**
 * Tests when a pool may permanently fail a task for having a wrong witness. The cluster is real, and the
 * workers are stubs that report failures.
 */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { UNCONFIRMED, WASM_ONLY } from "../../src/state-machine/rejections.ts";
import { confirmsWrongWitness } from "../../worker-sim/prover/second-opinion.ts";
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

describe("a reported wasm-mismatch", () => {
  const circuits = [{ name: "preimage", vk_hash }];
  const MISMATCH = { error_code: "wasm-mismatch", retryable: false };

  beforeEach(async () => {
    const { workers } = createClient({ url: cluster.url });
    for (const { worker_id } of (await workers.list()).items) await workers.remove(worker_id);
  });

  test.each([
    [
      "fails the task if the other worker needs the wasm too",
      { capabilities: [WASM_ONLY] },
      { status: "failed" },
    ],
    [
      "is deferred if the other worker may have its own calculator",
      {},
      { status: "pending", waiting: { reason: expect.stringContaining("don't match") } },
    ],
  ])("%s", async (_, registration, expected) => {
    const { tasks } = createClient({ url: cluster.url });
    const reporter = new TestProver(cluster, "reporter");
    await reporter.register({ circuits });
    const { task_id } = await tasks.submit("preimage", { input: { preimage: ["9", "9"] }, max_attempts: 1 });
    const { lease_id } = await reporter.takeOne();
    await new TestProver(cluster, "other").register({ circuits, ...registration });
    await reporter.fail(lease_id, MISMATCH);
    expect(await tasks.get(task_id)).toMatchObject(expected);
  });
});
