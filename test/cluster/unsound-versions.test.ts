/**
 * Tests that RISC Zero versions before 3.2 are accepted only where a circuit chooses them. The proofs
 * use throwaway keys.
 */
import { createHash } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { unsafeReplaceWrapKeys } from "../../src/proofs/systems/zkvm/wrap.ts";
import { troika } from "../cli/in-process.ts";
import { risc0Fixture, ZKVM_WORKER } from "../proofs/registered/fixtures.ts";
import { trapdoor } from "../proofs/trapdoor.ts";
import { type Cluster, ready, startCluster } from "./harness.ts";

const { image_id: imageId } = risc0Fixture("3.2");
/** The hash that 0.12.0 computes for this image without `versions`. */
const VK_HASH = "108a11818dcc3feb75549ffdd8e339777f5e9ea8206ca4acaa4309a30c64cd66";
/** The hash that 0.17.0 computes for it with `"versions":["3.1"]`. */
const PINNED_HASH = "f74ebfbf6320436f0be71923d7b805479cc5b375dfac32e5b6717174a3866f7d";

const directory = mkdtempSync(join(tmpdir(), "troika-unsound-"));
let cluster: Cluster;
let client: Client;

function proofOf(version: string): Record<string, string> {
  const { seal, journal } = risc0Fixture(version);
  return { seal, journal };
}

const submit = (circuit: string) =>
  client.tasks.submit(circuit, { input: { nonce: crypto.randomUUID() }, max_attempts: 1 });
const verify = (circuit: string, version: string) =>
  client.circuits.verify({ circuit, proof: proofOf(version) });

/** Has a new worker lease the circuit's next task, and deliver a proof of this version. */
async function prove(circuit: string, version: string) {
  const worker = { worker_id: crypto.randomUUID(), boot_id: "boot", max_concurrent_tasks: 1 };
  const { vk_hash } = await client.circuits.get(circuit);
  await client.workers.register({ ...worker, circuits: [{ name: circuit, vk_hash }] });
  const [lease] = await client.workers.pull(worker.worker_id, { boot_id: "boot", wait: 10 });
  const body = { worker_id: worker.worker_id, proof: proofOf(version) };
  const deliver = (proof: unknown = body.proof) =>
    cluster.post(`/api/v1/leases/${lease?.lease_id}/complete`, { ...body, proof });
  return { ...(await deliver()), deliver };
}

/** Runs `troika pool --try` with a prover that prints a 3.0 proof. */
function tryOldProver(): ReturnType<typeof troika> {
  const file = join(directory, "provers.json");
  writeFileSync(
    file,
    JSON.stringify({ circuits: { any: { run: ["echo", JSON.stringify(proofOf("3.0"))] } } }),
  );
  vi.stubEnv("TROIKA_URL", cluster.url).stubEnv("TMPDIR", directory);
  unsafeReplaceWrapKeys((signals) => trapdoor(signals).key);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    unsafeReplaceWrapKeys(undefined);
  });
  return troika("pool", "--provers-file", file, "--try", "any", "{}");
}

beforeAll(async () => {
  cluster = await startCluster({ variables: { REPLICAS: "1" } }, ZKVM_WORKER);
  await ready(cluster);
  client = createClient({ url: cluster.url, onWarning: () => {} });
  const definition = { system: "risc0", image_id: imageId } as const;
  await client.circuits.put("any", definition);
  await client.circuits.put("old", { ...definition, versions: ["3.0"] });
  await client.circuits.put("new", { ...definition, versions: ["3.2"] });
  await client.circuits.put("pinned", { ...definition, versions: ["3.1"] });
  await client.circuits.put("both", { ...definition, versions: ["3.1", "3.2"] });
});
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true });
});

test("the circuit keeps its hash, and can be registered again", async () => {
  const again = await client.circuits.put("any", { system: "risc0", image_id: imageId });
  expect(again.vk_hash).toBe(VK_HASH);
});

test("a circuit that lists only 3.1 keeps its definition and its hash", async () => {
  const again = await client.circuits.put("pinned", {
    system: "risc0",
    image_id: imageId,
    versions: ["3.1"],
  });
  expect(again).toMatchObject({ versions: ["3.1"], vk_hash: PINNED_HASH });
});

test.for([
  ["old", "3.0"],
  ["new", "3.2"],
  ["both", "3.1"],
] as const)(
  "the circuit %s accepts the version that it lists, without a warning",
  async ([name, version]) => {
    expect(await submit(name)).not.toHaveProperty("warnings");
    expect(await verify(name, version)).toMatchObject({ valid: true });
    const { status, body } = await prove(name, version);
    expect([status, body.warnings]).toEqual([200, undefined]);
  },
);

test("a prover with a version that the circuit doesn't list can't fail a task", async () => {
  const { task_id } = await submit("new");
  expect((await prove("new", "3.0")).body.code).toBe("proof-invalid");
  expect(await client.tasks.get(task_id)).toMatchObject({ status: "pending", attempts_spent: 0 });
  expect((await prove("new", "3.2")).body).toMatchObject({ task_id, status: "completed" });
});

test("a worker can resend the proof that was accepted, but no other", async () => {
  await submit("old");
  const { deliver } = await prove("old", "3.0");
  expect((await deliver()).body).toMatchObject({ status: "completed", duplicate: true });
  for (const other of [proofOf("3.2"), JSON.parse(`${"[".repeat(500)}${"]".repeat(500)}`)])
    expect((await deliver(other)).body.code).toBe("proof-mismatch");
});

const BEFORE_3_1 = "it has a soundness defect, GHSA-g6qg-9j8p-7j87, fixed in 3.1.0";

test.for([
  ["any", "2.2", BEFORE_3_1],
  ["any", "3.0", BEFORE_3_1],
  ["any", "3.1", "it has soundness defects, fixed in 3.2.0"],
  ["pinned", "3.1", "it has soundness defects, fixed in 3.2.0"],
] as const)("%s rejects a %s proof, and a 3.2 prover completes the task", async ([name, version, defect]) => {
  const reason = `the proof comes from RISC Zero ${version} (${defect}), but the circuit accepts 3.2`;
  expect(await verify(name, version)).toEqual({ valid: false, reason, request_id: expect.any(String) });
  const { task_id, warnings } = await submit(name);
  expect(warnings).toBeUndefined();
  expect((await prove(name, version)).body.detail).toContain(reason);
  expect(await client.tasks.get(task_id)).toMatchObject({ status: "pending", attempts_spent: 0 });
  const { body } = await prove(name, "3.2");
  expect([body.task_id, body.status, body.warnings]).toEqual([task_id, "completed", undefined]);
});

test("pool --try reports that the cluster would reject the proof", async () => {
  await expect(tryOldProver()).rejects.toThrow(/would reject the proof: .*GHSA-g6qg-9j8p-7j87/);
});

test.for([
  ["any", []],
  ["new", []],
  ["old", [/accepts proofs from RISC Zero versions before 3.1.* without `versions`/]],
  ["both", [/accepts proofs from RISC Zero 3.1.* without `versions`/]],
  ["pinned", [/rejects RISC Zero 3.1.*\["3.1","3.2"\]/]],
] as const)("the circuit %s has only the warnings that apply to it", async ([name, expected]) => {
  expect(await client.circuits.get(name)).toMatchObject({
    warnings: [/expect.prefix/, ...expected].map((pattern) => expect.stringMatching(pattern)),
  });
});

test("tasks have the content hashes that 0.17.0 computes, so its open tasks remain duplicates", async () => {
  const salts = { any: "\nsalt 3.1", old: "", pinned: "" };
  for (const name of Object.keys(salts)) await client.tasks.submit(name, { input: { n: 1 } });
  const exported = await (await cluster.fetch("/api/v1/cluster/export")).text();
  for (const [name, salt] of Object.entries(salts)) {
    expect(exported).toContain(
      createHash("sha256").update(`${name}\n{"input":{"n":1}}${salt}`).digest("hex"),
    );
    expect(await client.tasks.submit(name, { input: { n: 1 } })).toMatchObject({ status: "cached" });
  }
});
