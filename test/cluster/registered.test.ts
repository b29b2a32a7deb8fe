/**
 * An end-to-end test of a brand-new circuit. We compile it, run its trusted setup, register it, have an
 * already running pool prove it, and verify the proof with snarkjs. The circuit must then survive a crash of
 * all processes, a snapshot, and an export to another cluster.
 */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { curves, groth16, powersOfTau, wtns, zKey } from "snarkjs";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { LeaseOffer } from "../../src/api/workers.ts";
import { createClient } from "../../src/client/index.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { PoolMetrics } from "../../worker-sim/pool/metrics.ts";
import { createPool, type Pool } from "../../worker-sim/pool/pool.ts";
import { type FileServer, startFileServer } from "../worker-sim/artifacts/file-server.ts";
import { startSnarkjs } from "../worker-sim/snarkjs.ts";
import { type Cluster, event, eventually, followersOf, ready, startCluster } from "./harness.ts";
import { loseStorage } from "./storage.ts";

const SOURCE = `pragma circom 2.1.0;
template Product() {
  signal input root;
  signal input tie;
  signal input secret;
  signal output product;
  product <== root * secret;
  signal square <== tie * tie;
}
component main {public [root, tie]} = Product();
`;
const NAME = "product-v1";
const PATH = `/api/v1/circuits/${NAME}`;
const VARIABLES = { CHECKPOINT_ENTRIES: "20", LOG_TAIL_ENTRIES: "0" };
const SETUP_MS_MAX = 240_000;

const directory = mkdtempSync(join(tmpdir(), "troika-circuit-"));
const path = (name: string) => join(directory, name);
let cluster: Cluster;
let server: FileServer;
let pool: Pool;
let poolEnded: Promise<void>;
let forgeable: object;
let definition: object;

function artifact(name: string) {
  const content = readFileSync(path(name));
  server.files.set(`/${name}`, content);
  const sha256 = createHash("sha256").update(content).digest("hex");
  return { url: `${server.url}/${name}`, sha256, bytes: content.length };
}

async function definitionWith(zkey: string): Promise<object> {
  return {
    system: "groth16",
    verifying_key: await zKey.exportVerificationKey(path(zkey)),
    signals: [{ name: "product" }, { name: "root", from: "input" }, { name: "tie", from: "context" }],
    artifacts: { wasm: artifact("product_js/product.wasm"), zkey: artifact(zkey) },
  };
}

beforeAll(async () => {
  writeFileSync(path("product.circom"), SOURCE);
  const compiler = fileURLToPath(new URL("../../node_modules/circom2/cli.js", import.meta.url));
  execFileSync(process.execPath, [compiler, "product.circom", "--r1cs", "--wasm"], { cwd: directory });
  await startSnarkjs();
  const curve = await curves.getCurveFromName("bn128", { singleThread: true });
  await powersOfTau.newAccumulator(curve, 3, path("blank.ptau"));
  await powersOfTau.contribute(path("blank.ptau"), path("first.ptau"), "test", "entropy");
  await powersOfTau.preparePhase2(path("first.ptau"), path("final.ptau"));
  await zKey.newZKey(path("product.r1cs"), path("final.ptau"), path("initial.zkey"));
  await zKey.contribute(path("initial.zkey"), path("final.zkey"), "test", "entropy");
  server = await startFileServer();
  forgeable = await definitionWith("initial.zkey");
  definition = await definitionWith("final.zkey");
  cluster = await startCluster({ variables: VARIABLES });
  await ready(cluster);
  await startPool();
}, SETUP_MS_MAX);
afterAll(async () => {
  await endPool();
  await cluster?.stop();
  await server?.close();
  rmSync(directory, { recursive: true });
});

async function startPool(): Promise<void> {
  const registered = Promise.withResolvers<void>();
  pool = await createPool({
    configuration: readPoolConfiguration({
      WORKER_ID: "pool",
      CONCURRENCY: "1",
      ARTIFACTS_DIR: path("cache"),
    }),
    client: createClient({ url: cluster.url }),
    metrics: new PoolMetrics(),
    log: (message) => message === "registered" && registered.resolve(),
    env: process.env,
    read_every_ms: 500,
  });
  poolEnded = pool.run();
  await registered.promise;
}

async function endPool(): Promise<void> {
  pool?.drain();
  await poolEnded;
}

const put = (body: object, to = cluster) => to.json(PATH, { method: "PUT", body: JSON.stringify(body) });

const submit = (body: object, to = cluster) =>
  to.post<{ task_id: string; code?: string; detail?: string }>(`/api/v1/tasks/${NAME}`, body);

/** Proves one task as a user's own worker would, using only snarkjs and the HTTP API. */
async function prove(at: Cluster): Promise<LeaseOffer> {
  const { body: circuit } = await at.json(PATH);
  const worker = { worker_id: "prover", boot_id: crypto.randomUUID(), max_concurrent_tasks: 1 };
  const circuits = [{ name: NAME, vk_hash: circuit.vk_hash }];
  const registered = await at.post("/api/v1/workers", { ...worker, circuits });
  expect(registered.body.circuits, registered.text).toEqual([NAME]);
  const { boot_id } = worker;
  const pulled = await at.post<{ leases: LeaseOffer[] }>("/api/v1/workers/prover/pull", {
    boot_id,
    wait: 10,
  });
  const [lease] = pulled.body.leases;
  if (lease === undefined) throw new Error(`no lease: ${pulled.text}`);
  const input = { ...lease.input, tie: lease.context };
  await wtns.calculate(input, path("product_js/product.wasm"), path("witness.wtns"));
  const { proof, publicSignals } = await groth16.prove(path("final.zkey"), path("witness.wtns"));
  const completion = { worker_id: "prover", proof, public_inputs: publicSignals };
  const { status, text } = await at.post(`/api/v1/leases/${lease.lease_id}/complete`, completion);
  expect(status, text).toBe(200);
  const again = await at.post(`/api/v1/leases/${lease.lease_id}/complete`, completion);
  expect(again.body, again.text).toMatchObject({ duplicate: true });
  return lease;
}

async function file(taskId: string, name: string): Promise<never> {
  return (await cluster.fetch(`/api/v1/tasks/${taskId}/proof?file=${name}`)).json() as Promise<never>;
}

test("a key without a phase 2 contribution is rejected, and the error gives the command to run", async () => {
  const { status, body } = await put(forgeable);
  expect([status, body.code]).toEqual([422, "key-refused"]);
  expect(body.detail).toContain("snarkjs zkey contribute");
});

test("a registered name can't be reused for a different definition", async () => {
  const first = await put(definition);
  expect(first.status, first.text).toBe(201);
  expect(first.body).toMatchObject({ source: "registered", name: NAME, binds: ["root"] });
  expect((await put({ ...definition, description: "a product" })).status).toBe(200);
  const other = await put({ ...definition, artifacts: {} });
  expect([other.status, other.body.code]).toEqual([409, "circuit-exists"]);
  const { body } = await cluster.json<{ items: { name: string; source: string }[] }>("/api/v1/circuits");
  const listed = body.items.find(({ name }) => name === NAME);
  expect(listed).toMatchObject({ description: "a product", vk_hash: first.body.vk_hash });
  expect(listed).not.toHaveProperty("verifying_key");
  expect(body.items.filter(({ source }) => source === "built-in").length).toBeGreaterThan(0);
});

test("an already running pool proves a task, and snarkjs verifies the result", async () => {
  const { status, body, text } = await submit({ input: { root: 6, secret: "7" } });
  expect(status, text).toBe(202);
  const task = await eventually(
    "the task is proved",
    async () => {
      const { body: seen } = await cluster.json(`/api/v1/tasks/${body.task_id}`);
      return seen.status === "completed" && seen;
    },
    50_000,
  );
  expect(task).toMatchObject({ worker_id: "pool", public_inputs: ["42", "6", expect.any(String)] });
  await endPool();
  const [key, signals, proof] = [
    await file(body.task_id, "verification_key"),
    await file(body.task_id, "public"),
    await file(body.task_id, "proof"),
  ];
  expect(await groth16.verify(key, signals, proof)).toBe(true);
});

test.each([
  ["an input that its signals need", { input: { secret: 7 } }, "/input/root"],
  ["an exact number", { input: { root: 6, secret: 2 ** 60 } }, "/input/secret"],
  ["a signal that exists", { input: { root: 6, secret: 7 }, expect: { sum: "1" } }, "/expect/sum"],
])("a task without %s is refused", async (_, submission, pointer) => {
  const { status, body } = await cluster.post<{ errors: unknown }>(`/api/v1/tasks/${NAME}`, submission);
  expect(status).toBe(400);
  expect(body.errors).toEqual([expect.objectContaining({ pointer })]);
});

test("a proof is rejected if its output doesn't match `expect`", async () => {
  const submitted = await submit({
    input: { root: 6, secret: 8 },
    expect: { product: "49" },
    max_attempts: 1,
  });
  await expect(prove(cluster)).rejects.toThrow("public input 0 (product) does not match the task");
  const { body } = await cluster.json(`/api/v1/tasks/${submitted.body.task_id}`);
  expect(body.status).toBe("failed");
});

test("a circuit survives checkpoints and a SIGKILL of all processes, and reaches a new replica through a snapshot", async () => {
  const later = { ...definition, description: "before the end" };
  expect((await put(later)).status).toBe(200);
  for (let nth = 0; nth < 60; nth++) await cluster.post("/events", event("Written", { nth }));
  const [lost = ""] = await followersOf(cluster);
  await cluster.restart(() => loseStorage(cluster, [lost]));
  await ready(cluster);
  expect((await cluster.json(PATH)).body).toMatchObject(later);
  await eventually(`${lost} joins`, async () => {
    return (await cluster.post("/api/v1/cluster/members", { node_id: lost })).status < 300;
  });
  await eventually("the replica has the circuit", async () => {
    const { body } = await cluster.json(`/replicas/${lost}${PATH}?consistency=stale`);
    return body.description === later.description;
  });
  const taken = cluster.logs.filter((line) => line.includes(lost) && line.includes("snapshot: installed"));
  expect(taken).toHaveLength(1);
  expect((await submit({ input: { root: 2, secret: 3 } })).status).toBe(202);
  const lease = await prove(cluster);
  expect(lease.input).toEqual({ root: 2, secret: 3 });
  expect(lease.public_inputs).toEqual([null, "2", lease.context]);
});

test("a cluster restored from an export can still complete the circuit's tasks", async () => {
  const target = await startCluster({ variables: VARIABLES });
  try {
    await ready(target);
    expect((await submit({ input: { root: 5, secret: 5 } })).status).toBe(202);
    const lines = await (await cluster.fetch("/api/v1/cluster/export")).text();
    const headers = { "content-type": "application/x-ndjson" };
    const taken = await target.json("/api/v1/cluster/import", { method: "POST", body: lines, headers });
    expect(taken.body, taken.text).toMatchObject({ done: true });
    expect((await put(definition, target)).status).toBe(200);
    const lease = await prove(target);
    expect(lease.public_inputs).toEqual([null, "5", lease.context]);
  } finally {
    await target.stop();
  }
});

test("a retired circuit rejects new tasks, finishes existing ones, and keeps its name", async () => {
  expect((await cluster.fetch(PATH, { method: "DELETE" })).status).toBe(204);
  const refused = await submit({ input: { root: 1, secret: 1 } });
  expect([refused.status, refused.body.code]).toEqual([409, "circuit-retired"]);
  const batch = await cluster.post<{ items: unknown[] }>("/api/v1/tasks/batch", {
    items: [
      { circuit: NAME, input: { root: 1, secret: 1 } },
      { circuit: "range", input: {} },
    ],
  });
  expect(batch.body.items, batch.text).toMatchObject([{ problem: { code: "circuit-retired" } }, {}]);
  expect((await cluster.json(PATH)).body).toMatchObject({ retired: true, system: "groth16" });
  await prove(cluster);
  await cluster.restart();
  const { tasks, circuits } = createClient({ url: cluster.url });
  const [{ task_id = "", public_inputs = [] } = {}] = (
    await tasks.list({ circuit: NAME, status: "completed" })
  ).items;
  const { verifying_key } = await circuits.get(NAME);
  expect(await tasks.proof(task_id, { file: "verification_key" })).toEqual(verifying_key);
  const check = {
    circuit: NAME,
    proof: await tasks.proof(task_id),
    public_inputs: public_inputs.map(String),
  };
  expect(await circuits.verify(check)).toMatchObject({ valid: true });
  expect((await circuits.list()).items.map(({ name }) => name)).not.toContain(NAME);
  expect((await submit({ input: { root: 1, secret: 1 } })).body.code).toBe("circuit-retired");
});

test("a retired circuit can be re-registered only with the same definition", async () => {
  const { artifacts } = definition as { readonly artifacts: { readonly wasm: object } };
  const other = {
    ...definition,
    artifacts: { ...artifacts, wasm: { ...artifacts.wasm, sha256: "a".repeat(64) } },
  };
  expect((await put(other)).body).toMatchObject({ code: "circuit-exists" });
  expect((await put(definition)).status).toBe(201);
  expect((await submit({ input: { root: 2, secret: 2 } })).status).toBe(202);

  // Retire it again, this time with an unfinished task.
  expect((await cluster.fetch(PATH, { method: "DELETE" })).status).toBe(204);
  expect((await put(definition)).status).toBe(201);
  await cluster.restart();
  await ready(cluster);
  expect((await cluster.json(PATH)).body).not.toHaveProperty("retired");
  expect((await submit({ input: { root: 3, secret: 3 } })).status).toBe(202);
});
