/**
 * Tests each protocol and curve through the HTTP API: worker eligibility and the maximum circuit size.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { CircuitDefinition } from "../../src/api/circuits.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { FIELD_ORDER } from "../../src/proofs/encoding/field.ts";
import { SIGNALS_MAX } from "../../src/proofs/inputs/bounds.ts";
import { systemCapabilities } from "../../src/proofs/systems/index.ts";
import { recorded, SCHEMES } from "../circuits/index.ts";
import { registerAndPull } from "../files/support.ts";
import { trapdoor } from "../proofs/trapdoor.ts";
import { type Cluster, ready, startCluster } from "./harness.ts";

let cluster: Cluster;
let client: Client;
beforeAll(async () => {
  cluster = await startCluster();
  client = createClient({ url: cluster.url });
  await ready(cluster);
});
afterAll(() => cluster.stop());

async function announce(name: string, capabilities: readonly string[]): Promise<readonly string[]> {
  const { vk_hash } = await client.circuits.get(name);
  const worker = { worker_id: name, boot_id: "boot", max_concurrent_tasks: 1, circuits: [{ name, vk_hash }] };
  return (await client.workers.register({ ...worker, capabilities: [...capabilities] })).circuits;
}

async function complete(name: string, made: { proof: unknown; public_inputs?: unknown }): Promise<string> {
  await announce(name, systemCapabilities);
  const [lease] = await client.workers.pull(name, { boot_id: "boot", wait: 10 });
  return (await client.workers.complete(lease?.lease_id ?? "", { worker_id: name, ...made })).task_id;
}

test.each(SCHEMES)("$protocol on $curve is assigned only to capable workers", async (scheme) => {
  const { verifying_key } = recorded("mul", scheme);
  const name = `${scheme.protocol}-${scheme.curve}`;
  await client.circuits.put(name, {
    system: scheme.protocol,
    verifying_key,
    signals: [{ name: "o" }, { name: "p", from: "input" }],
  });
  for (const others of [[], systemCapabilities.filter((capability) => capability !== name)]) {
    expect(await announce(name, others)).toEqual(name === "groth16-bn128" ? [name] : []);
  }
});

test("a result that is a file has no calldata, and the error says so", async () => {
  await client.circuits.put("outside", { system: "external" });
  const { task_id } = await client.tasks.submit("outside", { input: {} });
  const { file_id } = await client.files.upload(Buffer.from("a proof"));
  const lease = await registerAndPull(client, "outside");
  await client.workers.complete(lease?.lease_id ?? "", { worker_id: "outside", proof: { file_id } });
  await expect(client.tasks.calldata(task_id)).rejects.toThrow("its result is a file");
});

test("a task without public signals completes even if the pool omits public_inputs, as older pools do", async () => {
  const { verifying_key, proof } = recorded("nopub");
  await client.circuits.put("none", { system: "groth16", verifying_key, signals: [] });
  await client.tasks.submit("none", { input: {} });
  expect(await client.tasks.get(await complete("none", { proof }))).toMatchObject({
    status: "completed",
    public_inputs: [],
  });
});

test("responses warn about a circuit that accepts RISC Zero versions before 3.1, but exports omit the warning", async () => {
  const definition = { system: "risc0", image_id: `0x${"ab".repeat(32)}` } as const;
  const warned = (response: unknown) => JSON.stringify(response).includes("GHSA-g6qg-9j8p-7j87");
  expect(warned(await client.circuits.put("new", { ...definition, versions: ["3.1"] }))).toBe(false);
  expect(warned(await client.circuits.put("old", { ...definition, versions: ["3.0"] }))).toBe(true);
  expect([await client.circuits.get("old"), await client.circuits.list()].map(warned)).toEqual([true, true]);
  expect(warned(await (await cluster.fetch("/api/v1/cluster/export")).text())).toBe(false);
});

test("during concurrent verification, a bad proof or a disconnecting client doesn't affect other requests", async () => {
  const { verifying_key, proof, public_inputs } = recorded("mul");
  await client.circuits.put("crowd", {
    system: "groth16",
    verifying_key,
    signals: [{ name: "s", count: 2 }],
  });
  const leaving = new AbortController();
  const staying = Array.from({ length: 12 }, (_, n) => {
    const body = JSON.stringify({
      circuit: "crowd",
      proof,
      public_inputs: n === 1 ? ["7", "2"] : public_inputs,
    });
    cluster.fetch("/api/v1/proofs/verify", { method: "POST", body, signal: leaving.signal }).catch(() => {});
    return cluster.post("/api/v1/proofs/verify", body);
  });
  await Promise.race(staying);
  leaving.abort();
  expect((await Promise.all(staying)).map(({ body }) => body.valid)).toEqual(staying.map((_, n) => n !== 1));
});

test("a circuit with 4,096 public signals works from registration through export and import", async () => {
  const { key, prove } = trapdoor(SIGNALS_MAX);
  const publicInputs = Array<string>(SIGNALS_MAX).fill(String(FIELD_ORDER - 1n));
  const signals = publicInputs.map((equals, i) => ({ name: `s${i}`, equals }));
  await client.circuits.put("large", {
    system: "groth16",
    verifying_key: { ...key },
    signals,
  } satisfies CircuitDefinition);
  // The inputs are tiny, but the tasks' public signals together are too large for one log row.
  const { items } = await client.tasks.batch(
    Array.from({ length: 7 }, (_, n) => ({ circuit: "large", input: { n } })),
  );
  expect(items.filter((item) => "task_id" in item)).toHaveLength(7);
  const proof = prove(publicInputs);
  const taskId = await complete("large", { proof, public_inputs: publicInputs });

  const other = await startCluster({ variables: { REPLICAS: "1" } });
  onTestFinished(() => other.stop());
  await ready(other);
  const body = await (await cluster.fetch("/api/v1/cluster/export")).text();
  const imported = await other.post("/api/v1/cluster/import", body, {
    "content-type": "application/x-ndjson",
  });
  expect(imported.status, imported.text).toBe(200);
  expect((await other.json(`/api/v1/tasks/${taskId}`)).body).toMatchObject({
    status: "completed",
    proof,
    public_inputs: publicInputs,
  });
  expect(
    (await other.post("/api/v1/proofs/verify", { circuit: "large", proof, public_inputs: publicInputs }))
      .body,
  ).toMatchObject({ valid: true });
}, 120_000);
