/** Runs the examples in proving-server.md as written, against a real cluster and pool. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { type Client, ClientError, createClient } from "../../src/client/index.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { PoolMetrics } from "../../worker-sim/pool/metrics.ts";
import { createPool, type Pool } from "../../worker-sim/pool/pool.ts";
import { circuitFiles } from "../circuits/index.ts";
import { troika } from "../cli/in-process.ts";
import { type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { examplesOf } from "./examples.ts";

const example = (wanted: string) =>
  examplesOf("proving-server").find(({ language }) => language === wanted)?.text ?? "";
const directory = mkdtempSync(join(tmpdir(), "troika server "));
/**
 * A fake prover whose lock simulates a key so large that only one fits in memory. If a second instance runs
 * at the same time, its task fails.
 */
const PROVER = `#!/usr/bin/env python3
import fcntl, json, sys
key = open(__file__)
try: fcntl.flock(key, fcntl.LOCK_EX | fcntl.LOCK_NB)
except OSError: sys.exit(65)
for line in sys.stdin:
    with open(json.loads(line)["output"], "w") as output: output.write(sys.argv[1])
    print("{}", flush=True)
`;
let cluster: Cluster;
let client: Client;
let pool: Pool;
let running: Promise<void>;

beforeAll(async () => {
  cluster = await startCluster();
  await ready(cluster);
  client = createClient({ url: cluster.url });
  vi.stubEnv("TROIKA_URL", cluster.url);
  const { wasm, zkey } = circuitFiles("mul");
  await troika("circuits", "add", "email", "--wasm", wasm, "--zkey", zkey);
  for (const name of ["register", "disclose"]) await client.circuits.put(name, { system: "external" });
  const PROVERS_FILE = join(directory, "provers.json");
  writeFileSync(PROVERS_FILE, example("json"));
  writeFileSync(join(directory, "prover"), PROVER, { mode: 0o700 });
  const env = { ...process.env, CONCURRENCY: "1", ARTIFACTS_DIR: join(directory, "cache"), PROVERS_FILE };
  pool = await createPool({
    configuration: readPoolConfiguration(env),
    client,
    metrics: new PoolMetrics(),
    log: () => undefined,
    env,
  });
  running = pool.run();
});

afterAll(async () => {
  pool.drain();
  await running;
  vi.unstubAllEnvs();
  await cluster.stop();
  rmSync(directory, { recursive: true });
});

/** Loads the example handler for a circuit. Its log lines are added to `logged`. */
function handlerFor(circuit: string, logged: string[] = []) {
  const source = example("js")
    .replace(/^import .*/, "")
    .replace("export ", "return ")
    .replace('"email"', JSON.stringify(circuit));
  const console = { error: (...parts: unknown[]) => logged.push(parts.join(" ")) };
  const load = new Function("ClientError", "createClient", "console", source);
  return load(ClientError, createClient, console) as (input: object, timeoutMs?: number) => Promise<Response>;
}

test("the example handler returns a proof, 422 for bad input, or 503 on timeout", async () => {
  const prove = handlerFor("email");
  expect(await (await prove({ p: 2, s: 3 })).json()).toMatchObject({
    proof: { protocol: "groth16" },
    public_inputs: ["6", "2"],
  });
  for (const input of [{ p: 2, s: 13 }, { s: 3 }]) expect((await prove(input)).status).toBe(422);

  await client.circuits.pause("email");
  expect((await prove({ p: 2, s: 4 }, 3_000)).status).toBe(503);
  await eventually(
    "only the completed task is left",
    async () => (await client.tasks.list()).items.length === 1,
  );
  await client.circuits.resume("email");
  expect((await prove({ p: 2, s: 4 })).status).toBe(200);
});

test("the example handler logs a final failure and returns 500", async () => {
  const { zkey } = circuitFiles("mul");
  await troika("circuits", "add", "mismatched", "--wasm", circuitFiles("mul2").wasm, "--zkey", zkey);
  for (const [circuit, cause] of [
    ["mismatched", "wasm-mismatch"],
    ["missing", "no circuit"],
  ] as const) {
    const logged: string[] = [];
    expect((await handlerFor(circuit, logged)({ p: 2, s: 3 }, 100_000)).status).toBe(500);
    expect(logged.join()).toContain(cause);
  }
});

test("provers that share a fake GPU name are never loaded at the same time", async () => {
  const { items } = await client.tasks.batch(
    ["register", "disclose", "register", "disclose"].map((circuit, n) => ({ circuit, input: { n } })),
  );
  for (const item of items) {
    const task = await client.tasks.wait("task_id" in item ? item.task_id : "");
    expect(task.status, task.error ?? "").toBe("completed");
  }
});
