/** `/readyz` of `troika pool`, by which an orchestrator decides whether a rollout goes on. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { freePort } from "../support/ports.ts";

const TROIKA = join(import.meta.dirname, "../../cli/troika.js");
let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster();
  await ready(cluster);
});
afterAll(() => cluster.stop());

/** Returns the status of `/readyz` after the pool has logged `line`. */
async function readinessAfter(line: string, TROIKA_URL: string): Promise<number> {
  const port = await freePort();
  const own = { TROIKA_URL, CONCURRENCY: "1", METRICS_HOST: "127.0.0.1", METRICS_PORT: String(port) };
  const pool = spawn(process.execPath, [TROIKA, "pool"], { env: { ...process.env, ...own } });
  const ended = once(pool, "exit");
  onTestFinished(async () => {
    pool.kill("SIGKILL");
    await ended;
  });
  let log = "";
  pool.stdout.on("data", (text) => (log += text));
  await eventually(`the pool logs ${line}`, async () => log.includes(line));
  return (await fetch(`http://127.0.0.1:${port}/readyz`)).status;
}

test("a pool is ready once it has registered, and not with a wrong address", async () => {
  const wrong = readinessAfter(" metrics ", `http://127.0.0.1:${await freePort()}`);
  expect(await Promise.all([wrong, readinessAfter(" registered ", cluster.url)])).toEqual([503, 200]);
});
