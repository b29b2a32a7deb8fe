/** Tests what `troika pool` reports to an orchestrator: its readiness and its memory usage. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { freePort } from "../support/ports.ts";

const TROIKA = join(import.meta.dirname, "../../cli/troika.js");
let cluster: Cluster;
let directory: string;

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), "troika-readiness-"));
  cluster = await startCluster();
  await ready(cluster);
});
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
});

/** Starts a pool, waits until it logs `line`, and returns the URL of its metrics server. */
async function startPool(line: string, TROIKA_URL: string, more = {}): Promise<string> {
  const port = await freePort();
  const own = { TROIKA_URL, CONCURRENCY: "1", METRICS_HOST: "127.0.0.1", METRICS_PORT: String(port) };
  const pool = spawn(process.execPath, [TROIKA, "pool"], { env: { ...process.env, ...own, ...more } });
  const ended = once(pool, "exit");
  onTestFinished(async () => {
    pool.kill("SIGKILL");
    await ended;
  });
  let log = "";
  pool.stdout.on("data", (text) => (log += text));
  await eventually(`the pool logs ${line}`, async () => log.includes(line));
  return `http://127.0.0.1:${port}`;
}

const readinessAfter = async (line: string, url: string) =>
  (await fetch(`${await startPool(line, url)}/readyz`)).status;

test("a pool is ready once it has registered, and isn't ready if its cluster address is wrong", async () => {
  const wrong = readinessAfter(" metrics ", `http://127.0.0.1:${await freePort()}`);
  expect(await Promise.all([wrong, readinessAfter(" registered ", cluster.url)])).toEqual([503, 200]);
});

test("a pool with 16 threads starts without a warning", async () => {
  const env = { ...process.env, TROIKA_URL: cluster.url, CONCURRENCY: "16" };
  const pool = spawn(process.execPath, [TROIKA, "pool"], { env });
  onTestFinished(() => void pool.kill("SIGKILL"));
  let log = "";
  for (const stream of [pool.stdout, pool.stderr]) stream.on("data", (text) => (log += text));
  await eventually("the pool has registered", async () => log.includes(" registered "));
  expect(log).not.toContain("Warning");
});

test.runIf(process.platform === "linux")("a pool's memory gauge includes its commands", async () => {
  const HELD_BYTES = 200e6;
  const run = [
    process.execPath,
    "-e",
    `globalThis.held = Buffer.alloc(${HELD_BYTES}, 1); setTimeout(Date, 60_000)`,
  ];
  const PROVERS_FILE = join(directory, "provers.json");
  writeFileSync(PROVERS_FILE, JSON.stringify({ circuits: { large: { run: [...run, "{output}"] } } }));
  const client = createClient({ url: cluster.url });
  await client.circuits.put("large", { system: "external" });
  await client.tasks.submit("large", { input: {} });
  const url = await startPool(" registered ", cluster.url, {
    PROVERS_FILE,
    CIRCUITS: "large",
    ARTIFACTS_DIR: directory,
  });
  await eventually("the gauge has the command's memory", async () => {
    const text = await (await fetch(`${url}/metrics`)).text();
    const value = (name: string) => Number(new RegExp(`^${name} (.*)`, "m").exec(text)?.[1]);
    return value("troika_pool_memory_bytes") - value("process_resident_memory_bytes") > HELD_BYTES;
  });
});
