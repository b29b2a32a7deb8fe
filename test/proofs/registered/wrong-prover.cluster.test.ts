/** Tests that a zkVM prover of the wrong program, version or mode pauses its circuit, and that a bad task doesn't. */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { tokenEntry } from "../../../cli/tokens/secrets-file.ts";
import { type Client, createClient } from "../../../src/client/index.ts";
import { type Cluster, eventually, ready, startCluster, startClusterForTest } from "../../cluster/harness.ts";
import { ZKVM_WORKER } from "./fixtures.ts";
import {
  accepting,
  printing,
  printingUnpaired,
  proofFrom,
  startStandIn,
  unpairedProof,
} from "./wrong-prover.ts";

const PATIENT = { timeout: 20_000 };
let cluster: Cluster;
let client: Client;

beforeAll(async () => {
  cluster = await startCluster({ variables: { REPLICAS: "1" } }, ZKVM_WORKER);
  await ready(cluster);
  client = createClient({ url: cluster.url });
});
afterAll(() => cluster.stop());

async function counted(circuit: string): Promise<number> {
  const metrics = await (await cluster.fetch("/metrics")).text();
  return Number(
    metrics.split(`troika_wrong_prover_proofs_total{circuit="${circuit}"} `)[1]?.split("\n")[0] ?? 0,
  );
}

/** Registers a circuit for SP1 6.1, and leases one of its tasks. */
async function leased(name: string, task: object = {}) {
  const { vk_hash } = await client.circuits.put(name, accepting("6.1"));
  await client.tasks.submit(name, { input: {}, ...task });
  const worker = { worker_id: name, boot_id: "boot" };
  await cluster.post("/api/v1/workers", {
    ...worker,
    max_concurrent_tasks: 1,
    circuits: [{ name, vk_hash }],
  });
  const leases = await client.workers.pull(name, { boot_id: "boot", max: 1 });
  return (verb: "complete" | "fail", body: object) =>
    cluster.post(`/api/v1/leases/${leases[0]?.lease_id}/${verb}`, { worker_id: name, ...body });
}

test("a proof from another version is marked and counted once", async () => {
  const send = await leased("marked");
  const proof = proofFrom("5.0");
  expect((await send("complete", { proof })).body).toMatchObject({
    code: "proof-invalid",
    wrong_prover: true,
  });
  await send("complete", { proof });
  expect(await counted("marked")).toBe(1);
});

test("a pairing failure has its own field, and counts only once for each task", async () => {
  const { vk_hash } = await client.circuits.put("unpaired", accepting("6.1"));
  const { task_id } = await client.tasks.submit("unpaired", { input: {}, max_attempts: 3 });
  const worker = { worker_id: "unpaired", boot_id: "boot" };
  await client.workers.register({
    ...worker,
    max_concurrent_tasks: 1,
    circuits: [{ name: "unpaired", vk_hash }],
  });
  const nextLease = () =>
    eventually("the task is assigned", async () => {
      const [lease] = await client.workers.pull("unpaired", { boot_id: "boot", max: 1 });
      return lease?.lease_id;
    });
  // The first rejected proof counts even if it isn't the task's first attempt.
  await client.workers.release(await nextLease(), { worker_id: "unpaired" });
  for (const _ of [1, 2, 3]) {
    const path = `/api/v1/leases/${await nextLease()}/complete`;
    const { body } = await cluster.post(path, { worker_id: "unpaired", proof: unpairedProof() });
    expect(body).toMatchObject({ code: "proof-invalid", pairing_failed: true });
    expect(body).not.toHaveProperty("wrong_prover");
  }
  expect(await client.tasks.get(task_id)).toMatchObject({
    status: "failed",
    error: expect.stringContaining("probably differs from the registered one"),
  });
  expect(await counted("unpaired")).toBe(1);
});

test("a pairing failure counts even if the prover's token can't read the task", async (context) => {
  const tokens = [tokenEntry("ops", "operator", "ops"), tokenEntry("gpu", "prover", "gpu")];
  const variables = { REPLICAS: "1", TENANTS: "separate", TROIKA_TOKENS: JSON.stringify(tokens) };
  const separate = await startClusterForTest(context, { variables }, ZKVM_WORKER);
  const ops = createClient({ url: separate.url, token: "ops" });
  const { workers } = createClient({ url: separate.url, token: "gpu" });
  const { vk_hash } = await ops.circuits.put("hidden", accepting("6.1"));
  await ops.tasks.submit("hidden", { input: {} });
  const { worker_id, boot_id } = { worker_id: "hidden", boot_id: "boot" };
  await workers.register({
    worker_id,
    boot_id,
    max_concurrent_tasks: 1,
    circuits: [{ name: "hidden", vk_hash }],
  });
  const nextLease = () =>
    eventually("the task is assigned", async () => (await workers.pull(worker_id, { boot_id }))[0]?.lease_id);
  // A pool releases its prefetched tasks when it is restarted with a rebuilt guest.
  await workers.release(await nextLease(), { worker_id });
  for (const _ of [1, 2]) {
    const completing = workers.complete(await nextLease(), { worker_id, proof: unpairedProof() });
    await expect(completing).rejects.toMatchObject({ pairing_failed: true });
  }
  const metrics = await separate.fetch("/metrics", { headers: { authorization: "Bearer ops" } });
  expect(await metrics.text()).toContain('troika_wrong_prover_proofs_total{circuit="hidden"} 1\n');
});

test("neither a wrong expect nor a verification outside a task is counted", async () => {
  const send = await leased("innocent", { expect: { sha256: "0".repeat(64) } });
  const { body } = await send("complete", { proof: proofFrom("6.1") });
  expect(body).toMatchObject({ code: "proof-invalid" });
  expect(body).not.toHaveProperty("wrong_prover");
  expect(body).not.toHaveProperty("pairing_failed");
  const verdict = await client.circuits.verify({ circuit: "innocent", proof: proofFrom("5.0") });
  expect(verdict).toMatchObject({ valid: false, reason: expect.stringContaining("comes from SP1 5.0") });
  expect(await counted("innocent")).toBe(0);
});

test.for([
  ["reported", { error_code: "no-proof", wrong_prover: true }, 1],
  ["crashed", { error_code: "prover-crashed" }, 0],
] as const)(
  "a failure report counts only a wrong prover, and only once: %s",
  async ([name, report, count]) => {
    const send = await leased(name);
    for (const _ of [1, 2]) expect((await send("fail", { ...report, cause: "machine" })).status).toBe(200);
    expect(await counted(name)).toBe(count);
  },
);

test("a prover in the wrong mode pauses its circuit and is counted, under the same error code", async () => {
  await client.circuits.put("mode", accepting("6.1"));
  const { task_id } = await client.tasks.submit("mode", { input: {} });
  const pool = await startStandIn(client, cluster.url, { mode: "echo compressed > output" });
  await expect.poll(() => pool.lines("not accepting tasks"), PATIENT).toMatchObject([{ circuit: "mode" }]);
  await expect.poll(() => counted("mode"), PATIENT).toBe(1);
  expect((await client.tasks.get(task_id)).error).toMatch(/^no-proof: The circuit requires a wrapped proof/);
});

test("a wrong version pauses its circuit but not a running proof, whose acceptance resets the backoff", async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-turns-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  await client.circuits.put("mixed", accepting("6.1"));
  const { task_id } = await client.tasks.submit("mixed", { input: { n: 1 } });
  // The first proof is valid, but finishes only when we let it. All others come from the wrong version.
  const script = `cd '${directory}'
    if mkdir first; then until [ -e finish ]; do sleep 0.05; done; ${printing("6.1")}; else ${printing("5.0")}; fi`;
  const pool = await startStandIn(client, cluster.url, { mixed: script }, 2);
  onTestFinished(() => writeFileSync(join(directory, "finish"), ""));
  await expect.poll(() => existsSync(join(directory, "first")), PATIENT).toBe(true);
  await client.tasks.submit("mixed", { input: { n: 2 } });

  await expect
    .poll(() => pool.lines("not accepting tasks"), PATIENT)
    .toMatchObject([{ circuit: "mixed", reason: expect.stringContaining("comes from SP1 5.0") }]);
  await expect
    .poll(() => pool.lines("proof not accepted"), PATIENT)
    .toMatchObject([{ code: "proof-invalid", output: expect.any(String) }]);
  writeFileSync(join(directory, "finish"), "");
  await expect
    .poll(() => client.tasks.get(task_id), PATIENT)
    .toMatchObject({ status: "completed", attempt: 1 });
  await expect.poll(() => pool.lines("accepting tasks again"), PATIENT).not.toEqual([]);
});

test("a rebuilt guest pauses its circuit after three tasks, which is enough for the alert", async () => {
  await client.circuits.put("rebuilt", accepting("6.1"));
  for (const n of [1, 2, 3, 4, 5]) await client.tasks.submit("rebuilt", { input: { n } });
  const pool = await startStandIn(client, cluster.url, { rebuilt: printingUnpaired() });
  await expect
    .poll(() => pool.lines("not accepting tasks"), PATIENT)
    .toMatchObject([{ reason: expect.stringContaining("probably differs from the registered one") }]);
  expect(await counted("rebuilt")).toBeGreaterThanOrEqual(3);
});

test("one or two bad tasks don't pause two healthy pools", { timeout: 120_000 }, async () => {
  const onBadInput = {
    empty: `echo '{"proof":"0x","public_values":"0x"}'`,
    unpairing: printingUnpaired(),
    "other-mode": "echo compressed > output",
  };
  const scripts: Record<string, string> = {};
  for (const [circuit, command] of Object.entries(onBadInput)) {
    await client.circuits.put(circuit, accepting("6.1"));
    scripts[circuit] = `if grep -q bad input.json; then ${command}; else ${printing("6.1")}; fi`;
  }
  const pools = [
    await startStandIn(client, cluster.url, scripts),
    await startStandIn(client, cluster.url, scripts),
  ];
  const logged = (...messages: readonly string[]) => pools.flatMap((pool) => messages.flatMap(pool.lines));
  let n = 0;
  for (const circuit of Object.keys(scripts)) {
    const proveValid = async () => {
      const { task_id } = await client.tasks.submit(circuit, { input: { n: n++ } });
      return client.tasks.wait(task_id, { timeout_ms: PATIENT.timeout });
    };
    const proved = new Set<unknown>();
    await eventually("both pools have proved the circuit", async () => {
      for (const { task_id } of await Promise.all([proveValid(), proveValid()])) proved.add(task_id);
      return pools.every((pool) => pool.lines("completed").some(({ task_id }) => proved.has(task_id)));
    });
    for (const bad of [1, 2]) {
      const { task_id } = await client.tasks.submit(circuit, { input: { bad } });
      const failures = () =>
        logged("proof not accepted", "failed").filter((line) => line.task_id === task_id);
      await expect.poll(() => failures().length, PATIENT).toBeGreaterThanOrEqual(2);
    }
    expect(logged("not accepting tasks")).toEqual([]);
    expect(await proveValid()).toMatchObject({ status: "completed" });
  }
});
