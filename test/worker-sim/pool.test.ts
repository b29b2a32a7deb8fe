/**
 * Checks that a running pool discovers circuits, proves them with threads and commands, and cleans up when it
 * exits.
 */
import { chmodSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { groth16 } from "snarkjs";
import { afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { WASM_ONLY } from "../../src/state-machine/rejections.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { PoolMetrics } from "../../worker-sim/pool/metrics.ts";
import { createPool, type Pool } from "../../worker-sim/pool/pool.ts";
import { eventually } from "../support/eventually.ts";
import { type FileServer, startFileServer } from "./artifacts/file-server.ts";
import { remainingProcesses } from "./commands/processes.ts";
import { type Coordinator, startCoordinator } from "./coordinator.ts";
import { preimageJob, registerPreimage, verifying_key } from "./registered.ts";
import { startSnarkjs } from "./snarkjs.ts";

let directory: string;
let coordinator: Coordinator;
let server: FileServer;
let log: string[];
let pools: Pool | undefined;
let ended: Promise<void>;

beforeAll(() => startSnarkjs());
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "troika-pools-"));
  coordinator = await startCoordinator();
  server = await startFileServer();
  log = [];
});
afterEach(async () => {
  pools?.drain();
  await ended;
  await server.close();
  await coordinator.close();
  rmSync(directory, { recursive: true, force: true });
});

async function start(provers: object, env: NodeJS.ProcessEnv = {}): Promise<void> {
  writeFileSync(join(directory, "provers.json"), JSON.stringify(provers));
  const variables = {
    TROIKA_URL: coordinator.url,
    WORKER_ID: "pool-1",
    CONCURRENCY: "1",
    DRAIN_MS: "100",
    ARTIFACTS_DIR: join(directory, "cache"),
    PROVERS_FILE: join(directory, "provers.json"),
    ...env,
  };
  pools = await createPool({
    configuration: readPoolConfiguration(variables),
    client: createClient({ url: coordinator.url }),
    metrics: new PoolMetrics(),
    log: (message, fields) => log.push(`${message} ${JSON.stringify(fields)}`),
    env: { ...process.env, TROIKA_TOKEN: "secret" },
    read_every_ms: 200,
  });
  ended = pools.run();
}

const announced = (workerId: string) =>
  coordinator.registrations
    .filter((registration) => registration.worker_id === workerId)
    .map(({ circuits }) => (circuits as { name: string }[]).map(({ name }) => name));

test("CIRCUITS accepts patterns, for built-in and registered circuits", async () => {
  for (const name of ["other-v1", "age-v1", "age-v2"])
    coordinator.circuits.push(registerPreimage(server, name));
  await start({}, { CIRCUITS: "age-*,pre*" });
  await eventually("three circuits are announced", () => announced("pool-1").at(-1)?.length === 3);
  expect(announced("pool-1").at(-1)?.toSorted()).toEqual(["age-v1", "age-v2", "preimage"]);
  expect(log.join()).not.toMatch(/other-v1|age-\*/);
});

test.each([
  ["no commands", {}, true],
  ["a prover command, whose worker hasn't registered yet", { circuits: { age: { run: ["true"] } } }, false],
])("whether a pool advertises wasm-only with %s", async (_, provers, expected) => {
  await start(provers);
  await eventually("the pool is registered", () => announced("pool-1").length === 1);
  const capabilities = coordinator.registrations[0]?.capabilities as string[];
  expect(capabilities.includes(WASM_ONLY)).toBe(expected);
});

test("a running pool picks up a newly registered circuit, and stops advertising it once it is retired", async () => {
  await start({});
  await eventually("the pool is registered", () => announced("pool-1").length === 1);
  server.cuts.push(0, 0, 0);
  const other = { ...registerPreimage(server, "other-v1"), system: "halo2" };
  coordinator.circuits.push(other, registerPreimage(server, "age-v1"));
  await eventually("a failed download is logged", () =>
    log.some((line) => line.startsWith("circuit not ready")),
  );
  expect(announced("pool-1").flat()).not.toContain("age-v1");
  await eventually("the circuit is announced", () => announced("pool-1").at(-1)?.includes("age-v1") === true);
  expect(new Set(coordinator.registrations.map(({ boot_id }) => boot_id)).size).toBe(1);

  const { job, public_inputs } = preimageJob("age-v1");
  coordinator.queue.push(job);
  await eventually("the proof is delivered", () => coordinator.completed.has(job.task_id));
  const done = coordinator.completed.get(job.task_id);
  expect(done?.public_inputs).toEqual(public_inputs);
  expect(await groth16.verify(verifying_key, done?.public_inputs, done?.proof)).toBe(true);

  coordinator.circuits.pop();
  await eventually("it is announced no more", () => announced("pool-1").at(-1)?.includes("age-v1") === false);
});

test("a pool with a token doesn't download from loopback addresses, because remote users can choose the URLs", async () => {
  await start({}, { TROIKA_TOKEN: "secret" });
  coordinator.circuits.push(registerPreimage(server, "age-v1"));
  await eventually("the download is refused", () => log.some((line) => line.startsWith("circuit not ready")));
  expect(log.join("\n")).toContain("127.0.0.1 is a private network address");
  expect(server.requests).toEqual([]);
});

test("files that finish downloading after their circuit is retired are released", async () => {
  await start({});
  let delayed: ServerResponse | undefined;
  server.answer = (path, response) => {
    if (!path.endsWith(".zkey")) return false;
    delayed = response;
    return true;
  };
  const circuit = registerPreimage(server, "age-v1");
  coordinator.circuits.push(circuit);
  await eventually("the download has begun", () => delayed !== undefined);
  coordinator.circuits.pop();
  await eventually("the circuit is retired", () =>
    log.some((line) => line.startsWith("circuit no longer listed")),
  );
  delayed?.end(server.files.get("/preimage.zkey"));
  const cache = join(directory, "cache");
  const { sha256 = "" } = circuit.artifacts.zkey ?? {};
  await eventually("the file has arrived", () => readdirSync(join(cache, "files")).includes(sha256));
  const [pool = ""] = readdirSync(join(cache, "held"));
  await eventually("the pool holds no file", () => readdirSync(join(cache, "held", pool)).length === 0);
});

test("a command runs as a separate worker, reports progress, can be canceled, and never sees the token", async () => {
  const script = join(directory, "prove.sh");
  writeFileSync(
    script,
    `#!/bin/sh
    echo "progress 0.37" >&2
    [ "$TROIKA_TASK_ID" = slow ] && sleep 600
    echo "{\\"proof\\":{\\"token\\":\\"$TROIKA_TOKEN\\"},\\"public\\":[\\"1\\"]}"`,
  );
  chmodSync(script, 0o755);
  await start(
    { circuits: { "age-v1": { run: ["./prove.sh"], slots: 2, grace_s: 1 } } },
    { CIRCUITS: "age-v1" },
  );
  coordinator.circuits.push(registerPreimage(server, "age-v1"));
  const { job } = preimageJob("age-v1");
  coordinator.queue.push({ ...job, task_id: "slow" }, { ...job, task_id: "quick" });
  await eventually("the quick one is proved", () => coordinator.completed.has("quick"));
  expect(coordinator.completed.get("quick")).toMatchObject({
    worker_id: "pool-1.age-v1",
    proof: { token: "" },
    public_inputs: ["1"],
  });
  // Each of the two slots can prefetch a task.
  expect(coordinator.registrations[0]).toMatchObject({ max_concurrent_tasks: 4 });
  expect(announced("pool-1")).toEqual([]);
  await eventually("progress is reported", () => coordinator.progress.has(0.37));
  await eventually("the slow one runs", () => remainingProcesses(script).length > 0);
  coordinator.cancelled.add("slow");
  await eventually("the slow one is stopped", () => pools?.held === 0);
  expect(remainingProcesses(script)).toEqual([]);
  pools?.drain();
  await ended;
  expect(readdirSync(join(directory, "cache", "held"))).toEqual([]);
});

test("with IDLE_EXIT_MS, a pool keeps running through a long download and a long proof, and then exits", async () => {
  server.answer = (path, response) => {
    if (!path.endsWith(".zkey")) return false;
    setTimeout(() => response.end(server.files.get("/preimage.zkey")), 1_300);
    return true;
  };
  coordinator.circuits.push(registerPreimage(server, "age-v1"));
  const { job } = preimageJob("age-v1");
  coordinator.queue.push(job);
  const run = ["sh", "-c", `sleep 1.3; echo '{"proof":{},"public":["1"]}'`];
  await start({ circuits: { "age-v1": { run } } }, { CIRCUITS: "age-v1", IDLE_EXIT_MS: "1000" });
  await ended;
  expect([...coordinator.completed.keys()]).toEqual([job.task_id]);
  expect(log.join("\n")).toContain("no work, so the pool is exiting");
});
