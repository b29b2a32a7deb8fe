/**
 * Tests a pool that serves more circuits than fit on its disk or in its registration. The cluster is real,
 * and a single command proves all circuits.
 */
import { createHash } from "node:crypto";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { startCluster } from "../../testing/index.ts";
import { eventually } from "../cluster/harness.ts";
import { startPool } from "./in-process-pool.ts";

const KEY_BYTES = 10_000;
const names = (count: number) => Array.from({ length: count }, (_, n) => `c-${n}`);

/**
 * Starts a cluster with `count` circuits, and a pool with disk space for `roomFor` keys. With `tokens`,
 * tenants are separate and the pool uses a prover token.
 */
async function setting(count: number, roomFor: number, { tokens = false, has_keys = true } = {}) {
  const directory = mkdtempSync(join(tmpdir(), "troika circuits "));
  const entries = ["operator", "prover"].map((role) => ({
    name: role,
    role,
    sha256: createHash("sha256").update(role).digest("hex"),
  }));
  const access = tokens ? { TROIKA_TOKENS: JSON.stringify(entries), TENANTS: "separate" } : {};
  const cluster = await startCluster({
    variables: { REPLICAS: "1", ...access },
    ...(tokens && { token: "operator" }),
  });
  const client = createClient({ url: cluster.url, ...(tokens && { token: "operator" }) });
  for (const name of names(count)) {
    const key = has_keys && (await client.files.upload(Buffer.from(name.padEnd(KEY_BYTES))));
    await client.circuits.put(name, {
      system: "external",
      ...(key && { artifacts: { key: { file_id: key.file_id } } }),
    });
  }
  const run = has_keys ? ["cp", "{key}", "{output}"] : ["cp", "{input}", "{output}"];
  writeFileSync(join(directory, "provers.json"), JSON.stringify({ circuits: { "c-*": { run } } }));
  const pool = await startPool(
    cluster.url,
    {
      PROVERS_FILE: join(directory, "provers.json"),
      ARTIFACTS_DIR: directory,
      ...(tokens && { TROIKA_TOKEN: "prover" }),
    },
    (roomFor + 0.5) * KEY_BYTES,
  );
  onTestFinished(async () => {
    await pool.stop();
    await cluster.close();
    rmSync(directory, { recursive: true });
  });
  const loads = () => pool.log.filter((line) => line.startsWith("circuit ready")).length;
  await eventually("the pool is full", async () => loads() >= Math.min(count, roomFor, 100));
  let serial = 0;
  async function prove(circuit: string) {
    const { task_id } = await client.tasks.submit(circuit, { input: { n: serial++ } });
    const { status, attempts_spent, error } = await client.tasks.wait(task_id, { timeout_ms: 80_000 });
    expect({ circuit, status, attempts_spent, error }).toEqual({
      circuit,
      status: "completed",
      attempts_spent: 0,
    });
  }
  return { client, pool, loads, prove, stored: () => readdirSync(join(directory, "files")).length };
}

test("a pool evicts unused keys to make space for a waiting task's key, even with separate tenants", async () => {
  const { prove, stored, pool } = await setting(5, 2, { tokens: true });
  for (const name of [...names(5), "c-0"]) await prove(name);
  expect(stored()).toBe(2);
  expect(pool.log.filter((line) => /^(circuit not ready|failed)/.test(line))).toEqual([]);
}, 90_000);

test("a frequently used circuit's key isn't evicted to make space for other circuits", async () => {
  const { prove, pool } = await setting(5, 2);
  for (const name of names(5).slice(1)) {
    await prove("c-0");
    await prove(name);
  }
  expect(pool.log.filter((line) => line.startsWith("circuit evicted")).join()).not.toContain("c-0");
});

test("two busy circuits alternate without thrashing when only one key fits", async () => {
  const { prove, loads } = await setting(2, 1);
  const beganMs = performance.now();
  const proofs = [0, 0];
  // Keep submitting tasks for both circuits until each has 12 proofs. That forces the pool to switch circuits
  // while the current one still has work.
  const keepBusy = async (n: number) => {
    for (; Math.min(...proofs) < 12; proofs[n] = (proofs[n] ?? 0) + 1) await prove(`c-${n}`);
  };
  await Promise.all([0, 0, 0, 0, 1, 1, 1, 1].map(keepBusy));
  // In this setup, a key stays for at least 1.5 s before it can be evicted. Allow one key load per 1.5 s,
  // plus three for the start and the last tasks. This bound is loose on a slow machine, so
  // served-circuits.unit.test.ts checks the exact duration with a fake clock.
  expect(loads()).toBeLessThanOrEqual(3 + (performance.now() - beganMs) / 1_500);
}, 90_000);

test("a key that can never fit on disk is reported, and doesn't evict the keys that do fit", async () => {
  const { client, pool, prove, stored } = await setting(2, 2);
  expect(stored()).toBe(2);
  const { file_id } = await client.files.upload(Buffer.alloc(3 * KEY_BYTES));
  await client.circuits.put("c-large", { system: "external", artifacts: { key: { file_id } } });
  await client.tasks.submit("c-large", { input: {} });
  await eventually("the pool says why", async () => /c-large.*Raise ARTIFACTS_GB/.test(pool.log.join("\n")));
  for (const name of names(2)) await prove(name);
  expect(pool.log.join()).not.toContain("circuit evicted");
});

test("a pool proves tasks for all 105 circuits, even though it advertises only 100 at a time", async () => {
  const { client, prove } = await setting(105, 105, { has_keys: false });
  const offered = await eventually("100 circuits are offered", async () => {
    const { items } = await client.workers.list();
    return items.find(({ circuits }) => circuits.length === 100)?.circuits;
  });
  await Promise.all(
    names(105)
      .filter((name) => !offered.includes(name))
      .map(prove),
  );
}, 90_000);
