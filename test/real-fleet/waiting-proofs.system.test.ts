/** Tests that a proof of the pool's own prover doesn't spend its time limit on waiting, with a real cluster. */
import { hash, randomUUID } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { addCircuit } from "../../testing/add-circuit.ts";
import { circuitFiles } from "../circuits/index.ts";
import { type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { compileCircom } from "../prover/recompiler/differential.ts";
import { FAULTS, TWIN } from "../prover/recompiler/twin.ts";
import { interceptThreadJobs, type RequestWithInput } from "../worker-sim/faulty-machine.ts";
import { openPoolHarness } from "./pool-harness.ts";

const LIMIT_MS = 4_000;
const HANGS = { p: 2, s: FAULTS["a hang"] };

const directory = mkdtempSync(join(tmpdir(), "troika-waiting-"));
const TWIN_FILE = join(directory, "twin.wasm");
let cluster: Cluster;
let twin: Buffer;
beforeAll(async () => {
  twin = compileCircom(TWIN);
  writeFileSync(TWIN_FILE, twin);
  cluster = await startCluster({ variables: { REPLICAS: "1" } });
  await ready(cluster);
});
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true });
});

/** Starts a pool with one thread, and occupies that thread with a command's witness, which never ends. */
async function withOccupiedThread(change = (order: RequestWithInput) => order) {
  const [own, command] = [`own-${randomUUID()}`, `command-${randomUUID()}`];
  const shop = await openPoolHarness(cluster.url);
  onTestFinished(shop.close);
  shop.bucket.files.set("/wasm", twin);
  const wasm = { url: `${shop.bucket.url}/wasm`, sha256: hash("sha256", twin), bytes: twin.length };
  await shop.client.circuits.put(command, { system: "external", artifacts: { wasm } });
  const { zkey, wasm: mul } = circuitFiles("mul");
  await addCircuit({ url: cluster.url, token: undefined }, own, { zkey, wasm: mul, unchecked: true });
  const inThread: string[] = [];
  interceptThreadJobs((order) => {
    inThread.push(order.task_id);
    return change(order);
  });
  await shop.pool({ [command]: { run: ["true", "{witness}"] } }, { env: { CIRCUITS: `${own},${command}` } });
  const hanging = await shop.submit(command, { input: HANGS });
  await eventually("the witness has the thread", () => inThread.includes(hanging));
  return { shop, own, free: () => shop.client.tasks.cancel(hanging) };
}

test("waiting for a thread that calculates a command's witness doesn't count toward the time limit", async () => {
  const { shop, own, free } = await withOccupiedThread();
  const taskId = await shop.submit(own, { input: { p: 2, s: 3 }, max_runtime_ms: LIMIT_MS, max_attempts: 1 });
  await eventually("it is leased", async () => (await shop.client.tasks.get(taskId)).attempt === 1);
  await sleep(LIMIT_MS + 2_000);
  const waiting = await shop.client.tasks.get(taskId);
  await free();
  const { status, attempt, error } = await shop.ended(taskId);
  expect({ status, attempt, error }).toEqual({ status: "completed", attempt: 1 });
  expect(JSON.stringify(waiting)).toContain("The proof is waiting for a thread.");
});

test("a proof that hangs after such a wait still reaches its time limit", async () => {
  const { shop, own, free } = await withOccupiedThread((order) => ({
    ...order,
    files: { zkey: "", ...order.files, wasm: TWIN_FILE },
    wasm_sha256: hash("sha256", twin),
  }));
  const taskId = await shop.submit(own, { input: HANGS, max_runtime_ms: LIMIT_MS, max_attempts: 1 });
  await eventually("it waits", async () => (await shop.client.tasks.get(taskId)).prefetched);
  await free();
  expect((await shop.ended(taskId)).error).toMatch(/^timed-out/);
});

test("a pause lets a waiting proof without a time limit finish", async () => {
  const { shop, own, free } = await withOccupiedThread();
  const taskId = await shop.submit(own, { input: { p: 2, s: 3 } });
  const get = () => shop.client.tasks.get(taskId);
  await eventually("it waits", async () => JSON.stringify(await get()).includes("waiting for a thread"));
  await shop.client.circuits.pause(own);
  expect((await get()).status).toBe("in_progress");
  await free();
  expect(await shop.ended(taskId)).toMatchObject({ status: "completed", attempt: 1 });
});
