/**
 * `npm run trial -- sp1 [PROVER LINES_ELF TOTAL_ELF]` runs the real SP1 prover in a pool. It first checks
 * that common mistakes fail before any proving starts. Then it proves a pipeline of two parents and their
 * aggregate, which both the cluster and SP1's own verifier check. Proofs and logs are kept.
 *
 * Without arguments, it builds the programs in examples/sp1, which requires `protoc` and SP1's `cargo prove`.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { createClient } from "../../../src/client/index.ts";
import { startCluster } from "../../../testing/index.ts";
import { proverUsage } from "./prover-usage.ts";
import { definition, TEXT } from "./recorded.ts";

const EXAMPLE = join(import.meta.dirname, "../../../examples/sp1");
/** Used for every timeout, and long enough that a proof won't be aborted just because the CPU is busy. */
const PATIENCE_MS = 4 * 3_600_000;
const POLL_MS = 2_000;
const REPORT_EVERY_MS = 60_000;
const TEXTS = [TEXT, "four\nfive\n"];
const LINES = 5n;
/** The low-memory settings from docs/reference/benchmarks.md. */
const LOW_MEMORY = {
  SP1_WORKER_NUM_CORE_WORKERS: "1",
  SP1_WORKER_NUM_RECURSION_PROVER_WORKERS: "1",
  SP1_WORKER_NUM_RECURSION_EXECUTOR_WORKERS: "1",
  SP1_WORKER_NUM_PREPARE_REDUCE_WORKERS: "1",
};

const directory = mkdtempSync(join(tmpdir(), "troika-sp1-"));
const say = (text: string) => console.log(`${new Date().toISOString()} ${text}`);
const sha256 = (data: string | Buffer) => createHash("sha256").update(data).digest();
const hex = (...parts: readonly Buffer[]) => `0x${Buffer.concat(parts).toString("hex")}`;

async function run(program: string, args: readonly string[], cwd = ".", env = {}): Promise<string> {
  const options = { cwd, env: { ...process.env, ...env }, maxBuffer: Infinity };
  return (await promisify(execFile)(program, args, options)).stdout.trim();
}

async function built(): Promise<readonly string[]> {
  say("The programs are being built, which can take an hour.");
  const native = { RUSTFLAGS: "-C target-cpu=native" };
  await run("cargo", ["install", "--locked", "--path", "prover", "--root", directory], EXAMPLE, native);
  const prover = join(directory, "bin", "troika-sp1");
  async function guest(crate: string, name: string, env = {}): Promise<string> {
    const args = ["prove", "build", "--output-directory", directory, "--elf-name", name];
    await run("cargo", args, join(EXAMPLE, crate), env);
    return join(directory, name);
  }
  const lines = await guest("guest", "lines.elf");
  return [
    prover,
    lines,
    await guest("aggregator", "total.elf", { PARENT_VKEY: await run(prover, ["key", lines]) }),
  ];
}

say(`Proofs and logs are kept in ${directory}`);
const given = process.argv.slice(2).map((path) => resolve(path));
const [prover, linesElf, totalElf] = given.length > 0 ? given : await built();
assert(prover && linesElf && totalElf, "give the prover and both ELFs, or nothing");
const keys = { lines: await run(prover, ["key", linesElf]), total: await run(prover, ["key", totalElf]) };

const serve = (...flags: readonly string[]) => ({ run: [prover, "serve", "{elf}", ...flags], job: "{job}" });
const circuits = { stale: serve(), lines: serve(), total: serve("--aggregate", "{parent_elf}") };
const PROVERS_FILE = join(directory, "provers.json");
writeFileSync(PROVERS_FILE, JSON.stringify({ circuits }));
const cluster = await startCluster({
  directory: join(directory, "cluster"),
  variables: { REPLICAS: "1", LEASE_MS: String(PATIENCE_MS), MACHINE_FAULT_WAIT_MS: String(PATIENCE_MS) },
  pool: { ...LOW_MEMORY, PROVERS_FILE, CIRCUITS: Object.keys(circuits).join(",") },
});
const client = createClient({ url: cluster.url, retry_for_ms: PATIENCE_MS });
const upload = (text: string | Buffer) => client.files.upload(Buffer.from(text));

function report(): void {
  writeFileSync(join(directory, "cluster-and-pool.log"), cluster.logs.join("\n"));
  say(`the provers so far: ${JSON.stringify(proverUsage(directory))}`);
}

/**
 * Waits until the task completes or one attempt fails. A retry would take just as long and fail in the same
 * way.
 */
async function outcomeOf({ task_id }: { readonly task_id: string }) {
  for (;;) {
    const task = await client.tasks.get(task_id);
    if (task.completed_at !== undefined || task.error !== undefined) return task;
    await sleep(POLL_MS);
  }
}

async function makeMistakes(): Promise<void> {
  const data = await upload(TEXT);
  const waiting = await outcomeOf(await client.tasks.submit("stale", { input: {}, files: { data } }));
  const bothKeys = new RegExp(`${keys.lines}.*${keys.total}`);
  assert.match(waiting.error ?? "", bothKeys);
  assert.deepEqual([waiting.status, waiting.attempts_spent], ["pending", 0]);
  assert.match(JSON.stringify((await client.workers.list()).items.map(({ problems }) => problems)), bothKeys);
  say(`A stale key pauses its circuit: ${waiting.error}`);
  await client.tasks.cancel(waiting.task_id);
  await client.circuits.retire("stale");

  const trailing = await upload(Buffer.alloc(3 * 8 + 1));
  for (const [circuit, request, reason] of [
    ["lines", { files: { data }, expect: { prefix: "0x00" } }, /public values begin with/],
    ["lines", { files: { data }, expect: { equals: "0x00" } }, /public values have the SHA-256/],
    ["lines", { files: { data: await upload(Buffer.of(255)) } }, /the input is not text/],
    ["lines", { files: { stdin: trailing } }, /not exactly one SP1Stdin/],
    ["total", { files: { data } }, /no parents/],
    ["total", { files: { text: data } }, /the file text is not a compressed proof/],
  ] as const) {
    const task = await outcomeOf(await client.tasks.submit(circuit, { input: {}, ...request }));
    assert.match(task.error ?? "", reason);
    assert.equal(task.status, "failed");
    say(`The task fails without a proof: ${task.error}`);
  }
}

/** Saves the proof, and returns its path and its public values. */
async function proved(name: string, submitted: { readonly task_id: string }) {
  const task = await outcomeOf(submitted);
  report();
  say(`${name}: ${JSON.stringify((await client.tasks.attempts(task.task_id)).items)}`);
  assert.equal(task.status, "completed", task.error);
  assert.equal(task.verified, true);
  const path = join(directory, `${name}.bin`);
  await client.files.download(Object(task.proof).file_id, path);
  say(`The cluster has verified ${path}`);
  return { path, public_values: task.public_values };
}

async function provePipeline(verify: (proof: string) => Promise<string>): Promise<void> {
  const after: Record<string, string> = {};
  for (const [n, text] of TEXTS.entries()) {
    const request = { input: {}, files: { data: await upload(text) }, expect: { prefix: hex(sha256(text)) } };
    after[`block-${n}`] = (await client.tasks.submit("lines", request)).task_id;
  }
  const hash = sha256(Buffer.concat(TEXTS.map(sha256)));
  const child = await client.tasks.submit("total", { input: {}, after, expect: { prefix: hex(hash) } });
  for (const [name, taskId] of Object.entries(after)) await proved(name, { task_id: taskId });
  // Retiring the circuit stops the parents' prover, which frees memory for the aggregator.
  await client.circuits.retire("lines");
  const { path, public_values } = await proved("total", child);
  const count = Buffer.alloc(8);
  count.writeBigUInt64LE(LINES);
  assert.equal(public_values, hex(hash, count));
  assert.equal(await verify(path), public_values);
  say("SP1's own verifier accepts the aggregate.");
}

const reporting = setInterval(report, REPORT_EVERY_MS);
try {
  const [lines, total] = [await client.files.upload(linesElf), await client.files.upload(totalElf)];
  for (const [name, programVkey, artifacts] of [
    ["stale", keys.total, { elf: lines }],
    ["lines", keys.lines, { elf: lines }],
    ["total", keys.total, { elf: total, parent_elf: lines }],
  ] as const)
    await client.circuits.put(name, {
      ...definition,
      program_vkey: programVkey,
      artifacts,
      max_runtime_ms: PATIENCE_MS,
    });
  await makeMistakes();
  await provePipeline((proof) => run(prover, ["verify", totalElf, proof]));
} finally {
  clearInterval(reporting);
  report();
  await cluster.close();
}
