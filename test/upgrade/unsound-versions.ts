/**
 * `npm run trial -- unsound-versions DIR…` completes tasks with RISC Zero's published 3.1 receipt on 0.17.0, checks
 * that the current code neither accepts nor returns it, and then rolls back. It requires Git history, and
 * directories of conformance vectors with a receipt each from 3.1 and 3.2.
 */
import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { CircuitDefinition } from "../../src/api/circuits.ts";
import type { Completed } from "../../src/api/workers.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { risc0Versions } from "../../src/proofs/systems/risc0/system.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { vectorsIn } from "../conformance/vectors.ts";
import { commitOf } from "../release/releases.ts";
import { checkOut } from "../support/checkout.ts";
import { removeOnExit } from "../support/children.ts";

interface Receipt {
  readonly circuit: string;
  readonly definition: CircuitDefinition;
  readonly proof: Record<string, unknown>;
}

const DEFECT = /fixed in 3\.2\.0/;
const vectors = process.argv
  .slice(2)
  .flatMap((path) => vectorsIn(resolve(process.env.INIT_CWD ?? ".", path)).vectors);
const directory = removeOnExit(mkdtempSync(join(tmpdir(), "troika-unsound-")));

/** Returns the receipt for a circuit without `versions`, and for one that lists only 3.1. */
function receiptsOf(version: string): readonly Receipt[] {
  const selector = risc0Versions.find((entry) => entry.version === version)?.selector;
  const found = vectors.find(({ output }) => String(output?.proof.seal).startsWith(`0x${selector}`));
  assert(found?.output, `the directories have no receipt from RISC Zero ${version}`);
  const { proof } = found.output;
  return Object.entries({ guest: undefined, pinned: ["3.1"] }).map(([name, versions]) => ({
    circuit: `${name}-${version}`,
    definition: { ...found.definition, versions } as CircuitDefinition,
    proof,
  }));
}

const sound = receiptsOf("3.2");
const unsound = receiptsOf("3.1");
const openTasks = new Map<string, string>();

async function withCluster(use: (client: Client) => Promise<void>, entry?: URL): Promise<void> {
  const cluster = await startCluster({ directory, variables: { REPLICAS: "1" } }, entry);
  try {
    await ready(cluster);
    await use(createClient({ url: cluster.url, onWarning: () => {} }));
  } finally {
    await cluster.stop();
  }
}

function submit(client: Client, circuit: string, nonce: string): ReturnType<Client["tasks"]["submit"]> {
  return client.tasks.submit(circuit, { input: { nonce }, max_attempts: 1 });
}

/** For each accepted completion, a function that sends it again. */
const repeats: ((client: Client) => Promise<Completed>)[] = [];

/** Has a new worker lease the circuit's next task, and deliver the proof. */
async function deliver(client: Client, circuit: string, proof: Receipt["proof"]): Promise<Completed> {
  const worker = { worker_id: crypto.randomUUID(), boot_id: "boot", max_concurrent_tasks: 1 };
  const { vk_hash } = await client.circuits.get(circuit);
  await client.workers.register({ ...worker, circuits: [{ name: circuit, vk_hash }] });
  const [lease] = await client.workers.pull(worker.worker_id, { boot_id: "boot", wait: 10 });
  assert(lease, `no task for ${circuit}`);
  const complete = (through: Client) =>
    through.workers.complete(lease.lease_id, { worker_id: worker.worker_id, proof });
  const completed = await complete(client);
  repeats.push(complete);
  return completed;
}

const hashes = new Map<string, string>();
async function register(client: Client): Promise<void> {
  for (const { circuit, definition } of [...sound, ...unsound]) {
    const { vk_hash } = await client.circuits.put(circuit, definition);
    assert.equal(vk_hash, hashes.get(circuit) ?? vk_hash);
    hashes.set(circuit, vk_hash);
  }
}

const released = (await checkOut(commitOf("0.17.0"), console.log)).entry;

await withCluster(async (client) => {
  await register(client);
  for (const { circuit, proof } of unsound) {
    await submit(client, circuit, "stored");
    await deliver(client, circuit, proof);
    assert.equal((await submit(client, circuit, "stored")).status, "cached");
  }
  for (const { circuit, proof } of sound) {
    openTasks.set(circuit, (await submit(client, circuit, "open")).task_id);
    await assert.rejects(deliver(client, circuit, proof), /unknown selector/);
  }
}, released);

await withCluster(async (client) => {
  for (const repeat of repeats) assert.equal((await repeat(client)).duplicate, true);
  for (const { circuit, proof } of unsound) {
    assert.match(String((await client.circuits.verify({ circuit, proof })).reason), DEFECT);
    assert.equal((await submit(client, circuit, "stored")).status, "pending");
    await assert.rejects(deliver(client, circuit, proof), DEFECT);
  }
  // Each receipt is for a different image, so only these circuits' tasks can be completed.
  for (const { circuit, proof } of sound) {
    assert.equal((await submit(client, circuit, "open")).task_id, openTasks.get(circuit));
    assert.equal((await deliver(client, circuit, proof)).task_id, openTasks.get(circuit));
    assert.equal((await submit(client, circuit, "open")).task_id, openTasks.get(circuit));
  }
  await register(client);
});

await withCluster(async (client) => {
  for (const { circuit, proof } of sound)
    assert.deepEqual((await client.tasks.get(openTasks.get(circuit) ?? "")).proof, { seal: proof.seal });
  await register(client);
}, released);
console.log(
  "3.1 is neither accepted nor cached, and 3.2 completes the open tasks, which survive a rollback.",
);
