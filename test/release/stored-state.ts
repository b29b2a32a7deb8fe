/**
 * Records fixtures for the upgrade tests by populating a release's cluster and then killing it. The replicas'
 * databases, the bucket, an export, the requests and the replica's code are stored compressed in
 * `test/upgrade/VERSION`.
 */
import { readdir, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";
import { type Client, createClient } from "../../src/client/index.ts";
import { newIdentity, seal } from "../../src/client/sealed.ts";
import { circuits } from "../../src/proofs/built-in/index.ts";
import { createProver } from "../../worker-sim/prover/thread-prover.ts";
import { eventually } from "../cluster/harness.ts";
import { sha256Of } from "../files/support.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { startWorkerd } from "../support/workerd.ts";
import {
  DELETED_OPERATION,
  EVENTS,
  FILE_CONTENT,
  type HeldLease,
  OPERATIONS,
  ROOT_TOKEN,
  STORED_TOKEN,
  saveFixture,
  TOKENS,
  VARIABLES,
} from "../upgrade/recorded.ts";
import {
  type RecordedWrite,
  type RecordedWrites,
  recordingFetch,
  repeatWrites,
} from "../upgrade/repeated-writes.ts";

const AS_ROOT = { headers: { authorization: `Bearer ${ROOT_TOKEN}` } };

/**
 * Records the upgrade fixtures for a release.
 *
 * @param source The path to a checkout of that release.
 */
export async function recordStoredState(version: string, source: string): Promise<void> {
  const bucket = await startMemoryBucket();
  const variables = { ...VARIABLES, ...TOKENS, ...bucket.variables };
  const workerd = await startWorkerd(variables, [], pathToFileURL(join(source, "src/worker.ts")));
  const saveJson = (file: string, value: unknown) =>
    saveFixture(version, file, Buffer.from(JSON.stringify(value)));
  try {
    const writes: RecordedWrite[] = [];
    const held = await fill(workerd.url, recordingFetch(writes));
    let exported = "";
    // Wait for all retry backoffs to expire. Otherwise one would expire as soon as a test loaded the fixture,
    // and change its state.
    await eventually("all backoffs have ended", async () => {
      exported = await (await fetch(`${workerd.url}/api/v1/cluster/export`, AS_ROOT)).text();
      return !exported.includes('"repeat_at"');
    });
    await workerd.kill();
    const time = Date.now();
    await rm(new URL(`../upgrade/${version}`, import.meta.url), { recursive: true, force: true });
    const storage = join(workerd.directory, "storage");
    for (const file of await readdir(storage, { recursive: true })) {
      if (/\.sqlite(-wal)?$/.test(file))
        await saveFixture(version, join("storage", file), await readFile(join(storage, file)));
    }
    await saveFixture(version, "export.jsonl", Buffer.from(exported));
    await saveJson("held.json", held);
    await saveJson(
      "bucket.json",
      Array.from(bucket.objects, ([key, bytes]) => [key, bytes.toString("base64")]),
    );
    await saveFixture(version, "replica.js", await replicaOf(source));

    await workerd.start();
    await eventually("the cluster is ready", () => createClient({ url: workerd.url }).ready());
    const recognitions = await repeatWrites(workerd.url, writes);
    await saveJson("writes.json", { time, writes, recognitions } satisfies RecordedWrites);
  } finally {
    bucket.close();
    await workerd.close();
  }
}

/** Bundles only the `Replica` class. */
async function replicaOf(tree: string): Promise<Uint8Array> {
  const { outputFiles } = await build({
    entryPoints: [join(tree, "src/replica/replica.ts")],
    bundle: true,
    minify: true,
    write: false,
    format: "esm",
    target: "es2024",
    conditions: ["workerd", "worker", "browser"],
    external: ["cloudflare:*"],
  });
  return outputFiles[0]?.contents ?? new Uint8Array();
}

/**
 * Populates the cluster with every kind of record, some checkpointed and the rest only in the log. Returns a
 * lease that is still held, with its proof.
 */
async function fill(url: string, send: typeof fetch): Promise<HeldLease> {
  const clientOf = (token: string): Client => createClient({ url, token, fetch: send });
  const client = clientOf(ROOT_TOKEN);
  const prover = createProver({ threads: 1 });
  const checkpoint = () => fetch(`${url}/api/v1/cluster/checkpoint`, { ...AS_ROOT, method: "POST" });
  const merkle = { name: "merkle", vk_hash: circuits.get("merkle")?.vk_hash ?? "" };
  const [bootId, workerId] = ["boot", "prover"];
  const take = async () => {
    const [lease] = await client.workers.pull(workerId, { boot_id: bootId, max: 1, wait: 10 });
    if (lease === undefined) throw new Error("there was nothing to pull");
    return { lease, proved: await prover.prove(lease) };
  };
  try {
    const worker = {
      worker_id: workerId,
      boot_id: bootId,
      max_concurrent_tasks: 2,
      circuits: [merkle],
      labels: { zone: "a" },
    };
    await client.workers.register(worker);
    await fillByRules18(client, clientOf(STORED_TOKEN), (path, method) =>
      send(url + path, { ...AS_ROOT, method }),
    );
    for (let nth = 0; nth < EVENTS; nth++) {
      if (nth === EVENTS / 2) await checkpoint();
      await client.events.append({ Critical: { Noted: { nth } } }, { idempotency_key: `event-${nth}` });
    }
    for (let nth = 0; nth < OPERATIONS; nth++) {
      const payload = nth === 0 ? "large ".repeat(50_000) : { nth, exactly: 0.1 };
      await client.operations.put(`operation-${nth}`, { type: "note", payload, ttl_ms: 3_650 * 86_400_000 });
    }
    const submit = (nth: number, more: object = {}) =>
      client.tasks.submitMerkle({ leaves: [String(nth), "abcd"], leaf_index: 0, ...more });
    await submit(1, { tags: ["proved"], priority: 5 });
    const first = await take();
    await client.workers.complete(first.lease.lease_id, { worker_id: workerId, ...first.proved });
    await submit(2, { tags: ["failed"], max_attempts: 1 });
    const failure = { worker_id: workerId, error_code: "test-failure", message: "on purpose" };
    await client.workers.fail((await take()).lease.lease_id, failure);
    await checkpoint();
    const { task_id } = await submit(3, { tags: ["cancelled"] });
    await client.tasks.cancel(task_id);
    await fillByRules8(client);
    await fillByRules9(client);
    await fillByRules10(client);
    await submit(4, { tags: ["held"] });
    const { lease, proved } = await take();
    const leaves = Array.from({ length: 1_000 }, (_, nth) => nth.toString(16));
    await client.tasks.submitMerkle({ leaves, leaf_index: 7, tags: ["large input"] });
    const inputs = Array.from({ length: 5 }, (_, nth) => ({ leaves: [`f${nth}`], leaf_index: 0 }));
    await client.tasks.batch(inputs.map((input) => ({ circuit: "merkle", input })));
    return { lease_id: lease.lease_id, worker_id: workerId, ...proved };
  } finally {
    await prover.close();
  }
}

/**
 * Adds records for state machine version 8: a registered and paused circuit, required labels, and a task that
 * is waiting after a machine failure.
 */
async function fillByRules8(client: Client): Promise<void> {
  if (((await client.status()).versions?.rules ?? 1) < 8) return;
  const [name, workerId, bootId] = ["job", "small", "boot"];
  const { vk_hash } = await client.circuits.put(name, {
    system: "sp1",
    program_vkey: `0x${"0".repeat(63)}1`,
    max_runtime_ms: 86_400_000,
  });
  for (const id of ["large", workerId])
    await client.workers.register({
      worker_id: id,
      boot_id: bootId,
      max_concurrent_tasks: 1,
      circuits: [{ name, vk_hash }],
    });
  await client.tasks.submit(name, { input: { n: 1 }, tags: ["machine's fault"] });
  const [lease] = await client.workers.pull(workerId, { boot_id: bootId, wait: 10 });
  await client.workers.fail(lease?.lease_id ?? "", {
    worker_id: workerId,
    error_code: "out-of-memory",
    cause: "machine",
  });
  await client.tasks.submit(name, { input: { n: 2 }, requires: { gpu: "yes" } });
  await client.circuits.pause(name);
}

/**
 * Adds records for state machine version 9: a pipeline whose first step failed on two workers, a prefetched
 * task, a sealed task, and a number that a double can't represent.
 */
async function fillByRules9(client: Client): Promise<void> {
  if (((await client.status()).versions?.rules ?? 1) < 9) return;
  const [name, bootId] = ["step", "boot"];
  const { vk_hash } = await client.circuits.put(name, {
    system: "sp1",
    program_vkey: `0x${"0".repeat(63)}2`,
  });
  const circuits = [{ name, vk_hash }];
  for (const workerId of ["broken", "full", "prefetching"])
    await client.workers.register({
      worker_id: workerId,
      boot_id: bootId,
      max_concurrent_tasks: 2,
      circuits,
      reads_parents: true,
      capabilities: ["phases"],
      prefetch: 1,
    });
  const parent = await client.tasks.submit(name, { input: { n: 2n ** 64n + 1n }, tags: ["failing"] });
  await client.tasks.submit(name, { input: { n: 2 }, after: { first: parent.task_id } });
  for (const workerId of ["broken", "full"]) {
    const [lease] = await client.workers.pull(workerId, { boot_id: bootId, max: 1, wait: 10 });
    const cause = workerId === "full" ? "machine" : undefined;
    await client.workers.fail(lease?.lease_id ?? "", {
      worker_id: workerId,
      error_code: "prover-failed",
      ...(cause && { cause }),
    });
  }
  await client.tasks.submit(name, { input: { n: 3 }, priority: 100, tags: ["prefetched"] });
  await client.workers.pull("prefetching", { boot_id: bootId, max: 1, wait: 10 });
  const { recipient } = await newIdentity();
  await client.tasks.submit(name, await seal(name, { input: { n: 4 } }, { recipient }));
  await client.circuits.pause(name);
}

/**
 * Adds records for state machine version 10: a worker that fails so many tasks in a row that its later
 * failures don't count as attempts.
 */
async function fillByRules10(client: Client): Promise<void> {
  if (((await client.status()).versions?.rules ?? 1) < 10) return;
  const [name, workerId, bootId] = ["outage", "bad-image", "boot"];
  const { vk_hash } = await client.circuits.put(name, {
    system: "sp1",
    program_vkey: `0x${"0".repeat(63)}3`,
  });
  await client.workers.register({
    worker_id: workerId,
    boot_id: bootId,
    max_concurrent_tasks: 1,
    circuits: [{ name, vk_hash }],
  });
  for (let n = 0; n < 5; n++) await client.tasks.submit(name, { input: { n } });
  for (let n = 0; n < 5; n++) {
    const [lease] = await client.workers.pull(workerId, { boot_id: bootId, max: 1, wait: 10 });
    await client.workers.fail(lease?.lease_id ?? "", { worker_id: workerId, error_code: "prover-failed" });
  }
  await client.circuits.pause(name);
}

/**
 * Adds a deleted operation, a stored token, and that token's task with a file. Call it before writing the
 * operations that should remain.
 */
async function fillByRules18(
  client: Client,
  tenant: Client,
  send: (path: string, method: string) => Promise<Response>,
): Promise<void> {
  if (((await client.status()).versions?.rules ?? 1) < 18) return;
  const { log_index } = await client.operations.put(DELETED_OPERATION, { type: "note", payload: "deleted" });
  const deleted = await send(`/api/v1/operations?through=${log_index}`, "DELETE");
  if (!deleted.ok) throw new Error(`the operation wasn't deleted: ${await deleted.text()}`);
  await client.tokens.put(STORED_TOKEN, { sha256: sha256Of(STORED_TOKEN), role: "submitter" });
  const name = "with-file";
  await client.circuits.put(name, { system: "sp1", program_vkey: `0x${"0".repeat(63)}4` });
  const data = await tenant.files.upload(new Blob([FILE_CONTENT]));
  await tenant.tasks.submit(name, { input: { n: 1 }, files: { data }, tags: ["with a file"] });
}
