/**
 * Checks that sealed files are streamed. It sends a sealed 1 GB file to an external command and gets it back
 * as a sealed result. Neither the CLI nor the pool may use much more memory than for a small file.
 *
 * Usage: `npm run trial -- sealed-file [BYTES]`. Requires Linux, and free disk space of five times the file's
 * size.
 */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LAUNCHER } from "../../process/installation.ts";
import { newIdentity } from "../../src/client/age.ts";
import { startCluster } from "../../testing/index.ts";

const BYTES = Number(process.argv[2] ?? 1e9);
const GROWTH_MB_MAX = 300;

/** Returns the process's peak resident memory in MB, or zero if it has exited. */
function peakMb(pid: number | string | undefined): number {
  try {
    return Math.round(
      Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0) * 1_024e-6,
    );
  } catch {
    return 0;
  }
}

const directory = mkdtempSync(join(tmpdir(), "troika-sealed-"));
const [key, provers, data] = [
  join(directory, "key"),
  join(directory, "provers.json"),
  join(directory, "data"),
];
const { identity, recipient } = await newIdentity();
writeFileSync(key, identity);
writeFileSync(provers, JSON.stringify({ circuits: { copy: { run: ["mv", "{file:data}", "{output}"] } } }));
const pool = { TROIKA_IDENTITY_FILE: key, PROVERS_FILE: provers, CIRCUITS: "copy" };
const cluster = await startCluster({ pool, variables: { REPLICAS: "1" } });

async function peaksWith(bytes: number): Promise<{ readonly client: number; readonly pool: number }> {
  writeFileSync(data, "the secret");
  truncateSync(data, bytes);
  const out = join(directory, "result.bin");
  const args = [
    "submit",
    "copy",
    "--file",
    `data=${data}`,
    "--seal",
    recipient,
    "--identity",
    key,
    "--out",
    out,
  ];
  const command = spawn(process.execPath, [...LAUNCHER, ...args, "--timeout", "1800", "--url", cluster.url], {
    stdio: "inherit",
  });
  let client = 0;
  const watching = setInterval(() => {
    client = Math.max(client, peakMb(command.pid));
  }, 20);
  const [code] = await once(command, "exit");
  clearInterval(watching);
  assert.equal(code, 0);
  execFileSync("cmp", [data, out]);
  const { items } = await cluster.client.workers.list();
  return { client, pool: peakMb(items[0]?.labels.pid) };
}

try {
  await cluster.client.circuits.put("copy", { system: "external" });
  const [small, large] = [await peaksWith(100), await peaksWith(BYTES)];
  console.table({ "MB for 100 bytes": small, [`MB for ${BYTES} bytes`]: large });
  for (const part of ["client", "pool"] as const)
    assert.ok(small[part] > 0 && large[part] - small[part] < GROWTH_MB_MAX, `the memory of the ${part}`);
} finally {
  await cluster.close();
  rmSync(directory, { recursive: true, force: true });
}
