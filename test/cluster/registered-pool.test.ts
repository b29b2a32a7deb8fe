/**
 * Tests that a running pool picks up newly registered circuits without a restart. It proves one with its
 * built-in prover, and the others with external commands.
 */
import { createHash, randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { groth16 } from "snarkjs";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { TaskResponse } from "../../src/api/tasks.ts";
import { createClient } from "../../src/client/index.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { PoolMetrics } from "../../worker-sim/pool/metrics.ts";
import { createPool, type Pool } from "../../worker-sim/pool/pool.ts";
import { flipped, sp1Fixture, ZKVM_WORKER } from "../proofs/registered/fixtures.ts";
import { type FileServer, startFileServer } from "../worker-sim/artifacts/file-server.ts";
import { registerPreimage, verifying_key } from "../worker-sim/registered.ts";
import { startSnarkjs } from "../worker-sim/snarkjs.ts";
import { type Cluster, eventually, ready, startCluster } from "./harness.ts";
import { attemptsOf, taskOf } from "./provers.ts";

const SNARKJS = fileURLToPath(new URL("../../node_modules/snarkjs/build/cli.cjs", import.meta.url));
const RUN = [process.execPath, SNARKJS, "groth16", "prove", "{zkey}", "{witness}", "{proof}", "{public}"];
const INPUT = randomBytes(2_000_000);
const INPUT_SHA256 = createHash("sha256").update(INPUT).digest("hex");
/**
 * A fake zkVM prover. It checks the input's hash and prints a canned proof, which is invalid on the first
 * attempt.
 */
const HOST_PROGRAM = `[ "$(sha256sum < "$1")" = "${INPUT_SHA256}  -" ] && cat "$2/attempt-$TROIKA_ATTEMPT.json"`;
const sp1 = sp1Fixture("6.1");

const directory = mkdtempSync(join(tmpdir(), "troika-registered-"));
const log: string[] = [];
let cluster: Cluster;
let server: FileServer;
let pools: Pool;
let ended: Promise<void>;

beforeAll(async () => {
  await startSnarkjs();
  server = await startFileServer();
  cluster = await startCluster({ variables: { SLEEP_AFTER_MS: "300" } }, ZKVM_WORKER);
  await ready(cluster);
  const file = join(directory, "provers.json");
  const { proof, public_values } = sp1;
  for (const [attempt, made] of [flipped(proof, -1), proof].entries()) {
    const output = JSON.stringify({ proof: made, public_values });
    writeFileSync(join(directory, `attempt-${attempt + 1}.json`), output);
  }
  const circuits = {
    "age-v2": { run: RUN },
    "block-v1": { run: ["/bin/sh", "-c", HOST_PROGRAM, "prove", "{input}", "{folder}"] },
  };
  writeFileSync(file, JSON.stringify({ circuits }));
  pools = await createPool({
    configuration: readPoolConfiguration({
      WORKER_ID: "pool-1",
      CONCURRENCY: "1",
      DRAIN_MS: "100",
      ARTIFACTS_DIR: join(directory, "cache"),
      PROVERS_FILE: file,
    }),
    client: createClient({ url: cluster.url }),
    metrics: new PoolMetrics(),
    log: (message, fields) => log.push(`${message} ${JSON.stringify(fields)}`),
    env: process.env,
    read_every_ms: 500,
  });
  ended = pools.run();
  await eventually("the pool has registered", async () => log.some((line) => line.startsWith("registered")));
});
afterAll(async () => {
  pools?.drain();
  await ended;
  await cluster?.stop();
  await server.close();
  rmSync(directory, { recursive: true, force: true });
});

async function register(name: string, definition: object): Promise<void> {
  const body = JSON.stringify(definition);
  const { status, text } = await cluster.json(`/api/v1/circuits/${name}`, { method: "PUT", body });
  expect(status, text).toBe(201);
}

async function proved(name: string, input: object): Promise<TaskResponse> {
  const { status, body, text } = await cluster.post(`/api/v1/tasks/${name}`, { input });
  expect(status, text).toBe(202);
  const taskId = String(body.task_id);
  return eventually(
    `${name} is proved`,
    async () => {
      const task = await taskOf(cluster, taskId);
      return task.status === "completed" && task;
    },
    50_000,
  );
}

test.each([
  ["age-v1", "pool-1"],
  ["age-v2", "pool-1.age-v2"],
])("%s is proved by the worker %s", async (name, workerId) => {
  const { system, signals, artifacts } = registerPreimage(server, name);
  await register(name, { system, signals, artifacts, verifying_key });
  const task = await proved(name, { preimage: ["7", "8"] });
  expect(task.worker_id).toBe(workerId);
  expect(task.public_inputs).toHaveLength(2);
  expect(await groth16.verify(verifying_key, task.public_inputs, task.proof)).toBe(true);
});

test("a prover receives a large input from its URL, and an invalid proof costs only one attempt", async () => {
  await register("block-v1", { system: "sp1", program_vkey: sp1.program_vkey });
  server.files.set("/input", INPUT);
  const input = { url: `${server.url}/input`, sha256: INPUT_SHA256, bytes: INPUT.length };
  const task = await proved("block-v1", input);
  expect(task.public_values).toBe(sp1.public_values);
  expect(await attemptsOf(cluster, task.task_id)).toMatchObject([
    { worker_id: "pool-1.block-v1", error: expect.stringContaining("pi_c is not on the curve") },
    { worker_id: "pool-1.block-v1", outcome: "completed" },
  ]);
  expect((await cluster.json("/api/v1/workers/pool-1.block-v1")).body).toMatchObject({ state: "active" });
});

test("pools fetch the circuit list only when it changes, so that the cluster can go idle", async () => {
  const asleep = async () => {
    const replies = await Promise.all(cluster.names.map((name) => cluster.json(`/replicas/${name}/status`)));
    return replies.every(({ body }) => body.asleep === true);
  };
  const reads = () => cluster.logs.filter((line) => line.includes("path=/api/v1/circuits ")).length;
  expect(reads()).toBeGreaterThan(0);
  // The pool may fetch the list once more after the last change, so wait until four polling intervals pass
  // without a fetch.
  await eventually(
    "the pool reads no more, and the group stays idle",
    async () => {
      const before = reads();
      if (!(await asleep())) return false;
      await new Promise((resolve) => setTimeout(resolve, 2_000));
      return reads() === before && (await asleep());
    },
    20_000,
  );
});
