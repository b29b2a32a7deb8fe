/** Tests compressed SP1 proofs through the HTTP API, on workerd with a file store. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { type Client, createClient } from "../../../src/client/index.ts";
import { newIdentity, seal } from "../../../src/client/sealed.ts";
import { runPool } from "../../../worker-sim/pool/library.ts";
import { troika } from "../../cli/in-process.ts";
import { type Cluster, ready, startCluster } from "../../cluster/harness.ts";
import {
  hashOfStored,
  registerAndPull,
  seededBytes,
  sha256Of,
  type Token,
  TROIKA_TOKENS,
  withoutHold,
} from "../../files/support.ts";
import { bundleWorker } from "../../support/bundle.ts";
import { definition, PUBLIC_VALUES, recorded, TEXT_HASH } from "./recorded.ts";

const CAPABILITIES = ["files", "sp1-compressed"];

let cluster: Cluster;
const as = (token: Token): Client => createClient({ url: cluster.url, token, retry_for_ms: 0 });
beforeAll(async () => {
  const entry = new URL("../../support/sp1-worker.ts", import.meta.url);
  cluster = await startCluster({ variables: { TROIKA_TOKENS, REPLICAS: "1" } }, entry);
  await ready(cluster);
});
afterAll(() => cluster.stop());

/** Registers a circuit, submits a task, and leases it with the token `gpu`. */
async function leased(circuit: string, request: object = {}) {
  await as("root").circuits.put(circuit, definition);
  await as("ann").tasks.submit(circuit, { input: {}, ...request });
  const { task_id, lease_id } =
    (await registerAndPull(as("gpu"), circuit, CAPABILITIES)) ?? expect.unreachable();
  return {
    task_id,
    task: () => as("ann").tasks.get(task_id),
    complete: (proof: unknown) => as("gpu").workers.complete(lease_id, { worker_id: circuit, proof }),
  };
}

test("a router built without the SP1 verifier explains how to enable it", async () => {
  expect(Object.keys((await bundleWorker()).wasm)).not.toContain("sp1.wasm");
  const off = await startCluster({ variables: { REPLICAS: "1" } });
  onTestFinished(off.stop);
  await ready(off);
  await expect(createClient({ url: off.url }).circuits.put("off", definition)).rejects.toMatchObject({
    code: "not-available",
    message: expect.stringContaining('import "troika/worker/sp1"'),
  });
});

test("tasks go only to workers with the sp1-compressed capability", async () => {
  await as("root").circuits.put("able", definition);
  await as("ann").tasks.submit("able", { input: {} });
  expect(await registerAndPull(as("gpu"), "able", ["files"])).toBeUndefined();
  expect(await registerAndPull(as("gpu"), "able", CAPABILITIES)).toBeDefined();
});

test("rejects sealed tasks, malformed program keys, and verification outside a task", async () => {
  const { circuits, tasks } = as("root");
  await expect(circuits.put("a", { ...definition, sealed_only: true })).rejects.toThrow("not zero-knowledge");
  for (const programVkey of [`0x01${"00".repeat(31)}`, `0x${"00".repeat(28)}7f000001`])
    await expect(circuits.put("a", { ...definition, program_vkey: programVkey })).rejects.toThrow(
      "not a valid SP1 6 program key",
    );
  await circuits.put("a", definition);
  const { recipient } = await newIdentity();
  const sealed = await seal("a", { input: { secret: 1 } }, { recipient });
  await expect(tasks.submit("a", sealed)).rejects.toThrow("not zero-knowledge");
  await expect(circuits.verify({ circuit: "a", proof: {} })).rejects.toThrow(
    "only when a worker delivers them",
  );
});

test.each([
  ["no file", async () => ({ proof: "0x00" }), "must be a reference to an uploaded file"],
  ["an empty file", () => as("gpu").files.upload(new Uint8Array()), "is truncated"],
  ["other bytes", () => as("gpu").files.upload(seededBytes("other", 100)), "header is not recognized"],
  ["a panic", () => as("gpu").files.upload(recorded("panic")), "exit code 1"],
  ["a large file", () => as("gpu").files.upload(new Uint8Array(4_000_001)), "limit for a proof is 4000000"],
])("rejects an invalid proof: %s", async (name, proof, reason) => {
  const { complete, task } = await leased(name.replaceAll(" ", "-"));
  await expect(complete(await proof())).rejects.toMatchObject({ code: "proof-invalid" });
  expect((await task()).error).toContain(reason);
});

test.each([
  ["an oversized file", () => as("gpu").files.upload(new Uint8Array(4_000_002)), undefined],
  ["a truncated file", () => as("gpu").files.upload(recorded("valid").subarray(0, 9_000)), undefined],
  ["a wrapped proof", async () => ({ proof: "0x00", public_values: "0x" }), true],
])("%s doesn't use up an attempt, and only a wrong mode pauses a pool", async (name, proof, wrongProver) => {
  const { complete, task } = await leased(name.replaceAll(" ", "-"));
  await expect(complete(await proof())).rejects.toMatchObject({
    code: "proof-invalid",
    wrong_prover: wrongProver,
  });
  expect(await task()).toMatchObject({ status: "pending", attempts_spent: 0 });
});

test("another token's file is rejected as a proof without using up an attempt", async () => {
  const { complete, task } = await leased("foreign");
  await expect(complete(await as("bob").files.upload(seededBytes("bob", 9)))).rejects.toMatchObject({
    code: "file-not-found",
  });
  expect(await task()).toMatchObject({ status: "assigned", attempts_spent: 0 });
});

test("a verified file belongs to the task's owner, is served unchanged, and is available to dependent tasks", async () => {
  const { task_id, complete, task } = await leased("lines", { expect: { prefix: TEXT_HASH } });
  const file = await as("gpu").files.upload(recorded("valid"));
  await complete(file);
  expect(await complete(file)).toMatchObject({ duplicate: true });
  expect(await task()).toMatchObject({
    status: "completed",
    verified: true,
    public_values: PUBLIC_VALUES,
    proof: withoutHold(file),
  });
  expect(await hashOfStored(as("ann"), file.file_id)).toBe(sha256Of(recorded("valid")));
  await expect(hashOfStored(as("bob"), file.file_id)).rejects.toMatchObject({ code: "file-not-found" });

  await as("root").circuits.put("join", { system: "external" });
  await as("ann").tasks.submit("join", { input: {}, after: { range: task_id } });
  await registerAndPull(as("cpu"), "join", ["files", "after"]);
  expect(await as("cpu").files.result(task_id)).toMatchObject({ file: withoutHold(file) });
  expect(await hashOfStored(as("cpu"), file.file_id)).toBe(file.sha256);
});

test("a proof that doesn't match the task's expect is rejected", async () => {
  const { complete } = await leased("other", { expect: { prefix: "0x00" } });
  await expect(complete(await as("gpu").files.upload(recorded("valid")))).rejects.toThrow(
    /does not (match|start with) the task's/,
  );
});

/** Uploads the bytes. Returns the file reference, the bucket, and the key of the object that stores them. */
async function inStore(bytes: Uint8Array) {
  const file = await as("gpu").files.upload(bytes);
  const bucket = await cluster.bucket();
  const [{ key } = expect.unreachable()] = (await bucket.list({ prefix: `files/${file.file_id}/` })).objects;
  return { file, bucket, key };
}

test("if the store loses a proof file, the task stays assigned and no attempt is counted", async () => {
  const { complete, task } = await leased("lost");
  const { file, bucket, key } = await inStore(seededBytes("lost", 100));
  await bucket.delete([key]);
  await expect(complete(file)).rejects.toMatchObject({ code: "file-lost" });
  expect(await task()).toMatchObject({ status: "assigned", attempts_spent: 0 });
});

test("a file corrupted in the store doesn't use up an attempt, and its re-upload is verified from scratch", async () => {
  const { complete, task } = await leased("changed");
  const bytes = seededBytes("changed", recorded("valid").length);
  const { file, bucket, key } = await inStore(bytes);
  // Overwrite the stored object with a valid proof. It must still be rejected, because it doesn't match the
  // uploaded file's hash.
  await bucket.put(key, Uint8Array.from(recorded("valid")) as never);
  await expect(complete(file)).rejects.toMatchObject({ code: "store-failed", retryable: true });
  expect(await task()).toMatchObject({ status: "assigned", attempts_spent: 0 });
  await expect(complete(await as("gpu").files.upload(bytes))).rejects.toThrow("header is not recognized");
});

test("a corrupted proof that another task already uses is replaced by the prover's next upload", async () => {
  const [first, second] = [await leased("shared-1"), await leased("shared-2")];
  const { file, bucket, key } = await inStore(recorded("valid"));
  await first.complete(file);
  await bucket.put(key, seededBytes("shared", file.bytes) as never);
  await expect(second.complete(file)).rejects.toMatchObject({ code: "store-failed" });
  const copy = await as("gpu").files.upload(recorded("valid"));
  expect(await second.complete(copy)).toMatchObject({ status: "completed" });
});

test("completions beyond the router's capacity get a retryable error, and don't use up an attempt", async () => {
  const tasks = [];
  for (let i = 0; i < 8; i++) tasks.push(await leased(`many-${i}`));
  const file = await as("gpu").files.upload(recorded("valid"));
  const responses = await Promise.all(tasks.map(({ complete }) => complete(file).catch((error) => error)));
  const waiting = tasks.filter((_, i) => responses[i].status !== "completed");
  expect(waiting.length).toBeGreaterThan(0);
  for (const response of responses.filter(({ status }) => status !== "completed"))
    expect(response).toMatchObject({ status: 503, code: "overloaded", retryable: true });
  for (const { complete, task } of waiting) {
    expect(await task()).toMatchObject({ status: "assigned", attempts_spent: 0 });
    expect(await complete(file)).toMatchObject({ status: "completed" });
  }
});

test("the CLI doesn't show a task without a proof as verified", async () => {
  const { task_id } = await leased("unproved");
  vi.stubEnv("TROIKA_URL", cluster.url).stubEnv("TROIKA_TOKEN", "ann");
  onTestFinished(() => void vi.unstubAllEnvs());
  const { output } = await troika("tasks", task_id);
  expect(output).toMatch(/^Task \S+ is assigned/);
  expect(output).not.toMatch(/verified/);
});

test("a prover's output file reaches troika submit --out unchanged", async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-sp1-"));
  await as("root").circuits.put("pooled", definition);
  const over = new AbortController();
  const running = runPool({
    url: cluster.url,
    token: "cpu",
    circuits: { pooled: ({ output = "" }) => writeFile(output, recorded("valid")) },
    artifacts_dir: directory,
    log: () => undefined,
    signal: over.signal,
  });
  vi.stubEnv("TROIKA_URL", cluster.url).stubEnv("TROIKA_TOKEN", "ann");
  onTestFinished(async () => {
    vi.unstubAllEnvs();
    over.abort();
    await running;
    rmSync(directory, { recursive: true });
  });
  const { output } = await troika("submit", "pooled", '{"input":{}}', "--out", join(directory, "result"));
  expect(output).toContain("proof verified");
  expect(sha256Of(readFileSync(join(directory, "result", "result.bin")))).toBe(sha256Of(recorded("valid")));
});
