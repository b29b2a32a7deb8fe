/**
 * `npm run trial -- memory` runs one host (with TLS, tokens and the disk store) and one pool under constant
 * load, and then lets them idle. It fails if any process's heap, resident memory or file descriptor count
 * keeps growing. Linux only.
 *
 * The default load represents one week for a team with ten machines and ten-minute proofs: 10,080 tasks, and
 * as many abandoned requests.
 */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { setDefaultCACertificates } from "node:tls";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { createClient } from "../../src/client/index.ts";
import { circuitFiles } from "../../test/circuits/index.ts";
import { eventually } from "../../test/cluster/harness.ts";
import { killGroupOnExit, removeOnExit } from "../../test/support/children.ts";
import { freePort } from "../../test/support/ports.ts";
import { addCircuit } from "../../testing/add-circuit.ts";
import { Inspector } from "../inspector.ts";
import { deriveOnce, putIntoCache } from "../provers/frequent-key.ts";
import { cpuMs, rssBytes } from "../vitals.ts";
import { Load, TIMEOUT_MS } from "./load.ts";
import { leaksOf, type Usage } from "./verdict.ts";

const SAMPLES = 24;
const MINUTE_MS = 60_000;
const { values } = parseArgs({
  options: {
    minutes: { type: "string", default: "120" },
    "idle-minutes": { type: "string", default: "5" },
    "tasks-per-minute": { type: "string", default: "84" },
  },
});
function positive(name: keyof typeof values): number {
  const value = Number(values[name]);
  assert.ok(value > 0 && Number.isFinite(value), `--${name} must be a positive number`);
  return value;
}
const loadMs = positive("minutes") * MINUTE_MS;
const idleMs = positive("idle-minutes") * MINUTE_MS;
const gapMs = MINUTE_MS / positive("tasks-per-minute");

const MAIN = fileURLToPath(new URL("../../cli/main.ts", import.meta.url));
const { default: WORKERD } = createRequire(import.meta.url)("workerd") as { readonly default: string };
const root = removeOnExit(mkdtempSync(join(tmpdir(), "troika-memory-")));
const troika = (...args: string[]): string =>
  execFileSync(process.execPath, [MAIN, ...args], { cwd: root, env: {}, encoding: "utf8", stdio: "pipe" });
const tokenFor = (role: string): string =>
  JSON.parse(troika("token", role, role, "--file", "variables.json", "--json")).token;

let log = "";
let hasSwitched = false;
function fail(reason: unknown): never {
  console.error(`The end of the logs:\n${log}\nFailed:`, reason);
  process.exit(1);
}
process.on("uncaughtException", fail);
setTimeout(() => fail("the trial did not end in time"), loadMs + idleMs + 4 * TIMEOUT_MS);

function start(args: readonly string[], variables: Readonly<Record<string, string>>) {
  const env = { PATH: process.env.PATH, HOME: root, TMPDIR: root, ...variables };
  const probe = ["--import", new URL("probe.ts", import.meta.url).href];
  const child = killGroupOnExit(
    spawn(process.execPath, [...probe, MAIN, ...args], { cwd: root, env, detached: true }),
  );
  for (const output of [child.stdout, child.stderr])
    output.on("data", (text) => {
      log = `${log}${text}`.slice(-4_000);
      hasSwitched ||= log.includes("switched to faster proofs");
    });
  const ended = (): never => fail(`troika ${args[0]} has ended by itself`);
  child.once("exit", ended);
  const stop = async (): Promise<void> => {
    child.off("exit", ended).kill();
    await once(child, "exit");
  };
  return { pid: child.pid ?? 0, stop };
}

writeFileSync(join(root, "variables.json"), JSON.stringify({ RETENTION_MS: "60000" }));
const [token, workerToken] = [tokenFor("operator"), tokenFor("prover")];
const port = await freePort();
const url = `https://127.0.0.1:${port}`;
const name = `coordinator-1=https://127.0.0.1:${await freePort()}`;
troika("hosts", "init", "hosts", "--variables", "variables.json", "--public-port", `${port}`, "--name", name);
const caFile = join(root, "hosts/coordinator-1/tls/ca.pem");
setDefaultCACertificates([readFileSync(caFile, "utf8")]);
// `addCircuit` spawns the CLI, which inherits this variable.
process.env.NODE_EXTRA_CA_CERTS = caFile;

const inspectors = { workerd: await freePort(), supervisor: await freePort(), pool: await freePort() };
const inspected = `#!/bin/sh\necho $$ > "$HOME/workerd.pid"\nexec "$WORKERD" "$@" --inspector-addr=127.0.0.1:${inspectors.workerd}\n`;
writeFileSync(join(root, "workerd"), inspected, { mode: 0o700 });
const host = start(["serve", "hosts/coordinator-1"], {
  WORKERD,
  PROBE_WORKERD: join(root, "workerd"),
  PROBE_PORT: `${inspectors.supervisor}`,
});
const client = createClient({ url, token, retry_for_ms: TIMEOUT_MS });
await eventually("the host listens", async () => (await fetch(`${url}/livez`)).ok, TIMEOUT_MS);

const circuits = {
  plain: { run: ["/bin/sh", "-c", 'echo 1 > "$0"', "{output}"] },
  copy: { run: ["/bin/sh", "-c", 'cp "$0/data" "$1"', "{files}", "{output}"] },
};
writeFileSync(join(root, "provers.json"), JSON.stringify({ circuits }));
// A pool derives points only for frequently used keys, and this load has too few proofs to trigger that. Put
// the points in its cache up front.
const { zkey, wasm } = circuitFiles("bits");
await addCircuit({ url, token }, "bits", { zkey, wasm, unchecked: true });
putIntoCache((await deriveOnce(zkey, root)).file, join(root, "artifacts"));
const pool = start(["pool"], {
  TROIKA_URL: url,
  TROIKA_TOKEN: workerToken,
  NODE_EXTRA_CA_CERTS: caFile,
  CONCURRENCY: "2",
  CIRCUITS: "plain,copy,preimage,bits",
  ARTIFACTS_DIR: "artifacts",
  PROVERS_FILE: "provers.json",
  PROBE_PORT: `${inspectors.pool}`,
});
const load = await Load.prepared(client, port, token);
const pids = {
  workerd: Number(readFileSync(join(root, "workerd.pid"), "utf8")),
  supervisor: host.pid,
  pool: pool.pid,
};
const NAMES = ["workerd", "supervisor", "pool"] as const;
type Name = (typeof NAMES)[number];

const megabytes = (bytes: number): number => Math.round(bytes / 1e5) / 10;
const began = performance.now();

async function sample(phase: string, name: Name): Promise<Usage> {
  const pid = pids[name];
  const inspector = await Inspector.open(inspectors[name]);
  // Each thread has a heap of its own.
  const threads = [undefined, ...(name === "workerd" ? [] : await inspector.threads())];
  const askAll = <Result>(method: string): Promise<Result[]> =>
    Promise.all(threads.map((thread) => inspector.ask<Result>(method, {}, thread)));
  const heaps = () => askAll<{ usedSize: number }>("Runtime.getHeapUsage");
  const read = async (): Promise<Usage> => ({
    heap_mb: megabytes((await heaps()).reduce((sum, { usedSize }) => sum + usedSize, 0)),
    resident_mb: megabytes(rssBytes(pid)),
    descriptors: readdirSync(`/proc/${pid}/fd`).length,
  });
  const uncollected = await read();
  await askAll("HeapProfiler.collectGarbage");
  const usage = await read();
  inspector.close();
  const minute = Math.round((performance.now() - began) / 6_000) / 10;
  const processorS = cpuMs(pid) / 1_000;
  console.log(
    JSON.stringify({ minute, phase, name, ...usage, uncollected, processor_s: processorS, ...load.counts }),
  );
  return usage;
}

for (const name of NAMES) await sample("start", name);
const loaded: Record<Name, Usage[]> = { workerd: [], supervisor: [], pool: [] };
const working = load.run(loadMs, gapMs);
for (let nth = 1; nth <= SAMPLES; nth++) {
  await sleep(Math.max(0, began + (nth * loadMs) / SAMPLES - performance.now()));
  for (const name of NAMES) loaded[name].push(await sample("load", name));
}
await working;
await sleep(idleMs);
const failures: string[] = [];
for (const name of NAMES)
  failures.push(...leaksOf(loaded[name], await sample("idle", name)).map((leak) => `${name}: ${leak}`));
if (load.counts.completed < (0.9 * loadMs) / gapMs)
  failures.push(`only ${load.counts.completed} of ${Math.round(loadMs / gapMs)} tasks were completed`);
if (!hasSwitched) failures.push("the pool never used derived points");
await pool.stop();
await host.stop();
console.log(failures.length === 0 ? "Passed: nothing kept growing." : `Failed:\n${failures.join("\n")}`);
process.exit(failures.length === 0 ? 0 : 1);
