/**
 * Runs a real cluster with tokens and a pool. The test inside workerd can't start processes, so it asks a small
 * server to create a token, to start or stop the pool, to take a backup, or to restore that into a new cluster.
 */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { newIdentity } from "troika/client/sealed";
import { startCluster } from "troika/testing";
import type { TestProject } from "vitest/node";

const CLI = join(createRequire(import.meta.url).resolve("troika/package.json"), "../cli/troika.js");
const TOKENS = { operator: "o".repeat(64), submitter: "s".repeat(64) };
const TROIKA_TOKENS = JSON.stringify(
  Object.entries(TOKENS).map(([role, token]) => {
    return { name: role, role, sha256: createHash("sha256").update(token).digest("hex") };
  }),
);

export default async function setUp(project: TestProject) {
  const { identity, recipient } = await newIdentity();
  const directory = await mkdtemp(join(tmpdir(), "troika-orders-"));
  const [TROIKA_IDENTITY_FILE, backup] = [join(directory, "pool.key"), join(directory, "backup")];
  await writeFile(TROIKA_IDENTITY_FILE, identity, { mode: 0o600 });
  const variables = { REPLICAS: "1", TENANTS: "separate", TROIKA_TOKENS };
  const start = () => startCluster({ variables, token: TOKENS.operator });
  let cluster = await start();
  for (const name of ["factors-v1", "factors-v2"])
    await cluster.addCircuit(name, { wasm: "circuit/factors.wasm", zkey: "circuit/factors.zkey" });
  let pool: ChildProcess | undefined;

  const variablesOfCli = () => ({ ...process.env, TROIKA_URL: cluster.url, TROIKA_TOKEN: TOKENS.operator });
  const run = (...args: string[]) =>
    promisify(execFile)(process.execPath, [CLI, ...args], { env: variablesOfCli() });

  async function stopPool(): Promise<void> {
    if (pool?.kill()) await once(pool, "exit");
  }

  async function perform(path?: string): Promise<string> {
    if (path?.startsWith("/token/")) return (await run("token", ...path.split("/").slice(2))).stdout.trim();
    if (path === "/start-pool") {
      const settings = {
        TROIKA_IDENTITY_FILE,
        CONCURRENCY: "1",

        ARTIFACTS_DIR: join(directory, "pool"),
      };
      pool = spawn(process.execPath, [CLI, "pool"], {
        env: { ...variablesOfCli(), ...settings },
        stdio: "ignore",
      });
    }
    if (path === "/stop-pool") await stopPool();
    if (path === "/backup") await run("backup", backup);
    if (path === "/restore") {
      await cluster.close();
      cluster = await start();
      await run("import", backup);
    }
    return cluster.url;
  }

  const server = createServer((request, response) =>
    perform(request.url).then(
      (url) => response.end(url),
      (error) => response.writeHead(500).end(String(error)),
    ),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  project.provide("bindings", {
    CONTROL_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    OPERATOR_TOKEN: TOKENS.operator,
    TROIKA_TOKEN: TOKENS.submitter,
    POOL_KEY: recipient,
    ORDER_SECRET: "a secret that only these tests use",
    TROIKA_LOCAL_URL: "http://localhost",
  });
  return async () => {
    server.close().closeAllConnections();
    await stopPool();
    await cluster.close();
    await rm(directory, { recursive: true });
  };
}
