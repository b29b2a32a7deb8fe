/**
 * Benchmarks file transfers on plain workerd with SeaweedFS. Linux only.
 *
 *     node bench/files.ts [--only speed|size] [--mb 2000]
 *
 * `speed` compares transferring the same parts directly to the store and through the router. `size` sends one
 * large file from the CLI to a pool, and a twentieth of it back, while connections drop and leaders fail. It
 * tracks each process's peak memory.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { createClient, type FileProgress, type FileSource } from "../src/client/index.ts";
import { killOnExit, removeOnExit } from "../test/support/children.ts";
import { startS3 } from "../test/support/s3.ts";
import { PRODUCT_TIMING } from "../test/support/timing.ts";
import { startWorkerd } from "../test/support/workerd.ts";

const MB = 1_000_000;
const PART = 8 * 2 ** 20;
const SPEED_PARTS = 32;
const ROUNDS = 5;
const { values: flags } = parseArgs({
  options: { only: { type: "string" }, mb: { type: "string", default: "2000" } },
});

const s3 = await startS3();
const cluster = await startWorkerd({ ...PRODUCT_TIMING, ...s3.variables }, [], undefined, [
  "--max-heap-size=128",
]);
const client = createClient({ url: cluster.url });
await client.circuits.put("head", { system: "external" });

async function timed(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return performance.now() - began;
}

async function speedRound(
  round: number,
): Promise<Record<string, readonly [direct_ms: number, router_ms: number]>> {
  const part = new Uint8Array(randomBytes(PART));
  const keys = Array.from({ length: SPEED_PARTS }, (_, nth) => `/direct/${round}.${nth}`);
  const sha256 = keys.reduce((hash) => hash.update(part), createHash("sha256")).digest("hex");
  const source: FileSource = {
    size: PART * SPEED_PARTS,
    slice: (start, end) => ({
      arrayBuffer: async () => part.buffer.slice(start % PART, (start % PART) + end - start),
    }),
  };
  const left = keys.values();
  const put = async (): Promise<void> => {
    for (const key of left) {
      const response = await s3.fetch(key, { method: "PUT", body: part });
      assert(response.ok, await response.text());
    }
  };
  const up = await timed(() => Promise.all([put(), put(), put(), put()]));
  const began = performance.now();
  let sent = 0;
  const onProgress = ({ phase }: FileProgress): void => {
    if (phase === "uploading") sent = performance.now() - began;
  };
  const { file_id } = await client.files.upload(source, { sha256, onProgress });
  const checked = performance.now() - began;
  let bytes = 0;
  const down = await timed(async () => {
    // Prefetch one part, as the router does.
    const responses: Promise<Response>[] = [];
    for (const nth of keys.keys()) {
      for (const key of keys.slice(responses.length, nth + 2)) responses.push(s3.fetch(key));
      for await (const chunk of (await responses[nth])?.body ?? []) bytes += chunk.length;
    }
  });
  const read = await timed(async () => {
    for await (const chunk of client.files.read(file_id)) bytes += chunk.length;
  });
  assert.equal(bytes, 2 * source.size);
  return { upload: [up, sent], "upload and check": [up, checked], download: [down, read] };
}

async function speed(): Promise<void> {
  await speedRound(0);
  const rate = (ms: number): number => Math.round((PART * SPEED_PARTS) / ms / 1_000);
  for (let round = 1; round <= ROUNDS; round++)
    for (const [what, [direct, routed]] of Object.entries(await speedRound(round)))
      console.log(
        `${what.padEnd(17)} direct ${rate(direct)} MB/s, router ${rate(routed)} MB/s, ratio ${(direct / routed).toFixed(2)}`,
      );
}

/** Returns a process's peak resident memory, or zero if it has exited. */
function peakMb(pid: number | undefined): number {
  try {
    return Math.round(
      (Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0) * 1_024) / MB,
    );
  } catch {
    return 0;
  }
}

async function failLeader(): Promise<void> {
  await client.circuits.list();
  const { leader } = await client.cluster.get();
  assert(leader);
  await client.fault(leader, "stop");
  await client.circuits.list();
  await client.fault(leader, "start");
}

async function size(): Promise<void> {
  const mb = Number(flags.mb);
  const resultMb = Math.ceil(mb / 20);
  const directory = removeOnExit(mkdtempSync(join(tmpdir(), "troika-files-")));
  const expected = createHash("sha256");
  for (let nth = 0; nth < mb; nth++) {
    const block = randomBytes(MB);
    appendFileSync(join(directory, "large"), block);
    if (nth < resultMb) expected.update(block);
  }
  writeFileSync(join(directory, "small"), "small");
  const run = ["dd", "if={file:data}", "of={output}", `bs=${MB}`, `count=${resultMb}`];
  writeFileSync(join(directory, "provers.json"), JSON.stringify({ circuits: { head: { run } } }));

  // Drop connections often enough to interrupt each of the four transfers.
  const cutEvery = Math.max(0.9 * resultMb, 50) * MB;
  const seen = { bytes: 0, cuts: 0, leaders: 0 };
  let failing = Promise.resolve();
  const proxy = createServer((near) => {
    const far = connect(Number(new URL(cluster.url).port), "127.0.0.1");
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      from.on("error", () => to.destroy()).pipe(to);
      from.on("data", ({ length }) => {
        seen.bytes += length;
        if (seen.bytes < (seen.cuts + 1) * cutEvery) return;
        from.destroy(new Error("cut"));
        if (++seen.cuts % 10 === 2) failing = failing.then(failLeader).then(() => void seen.leaders++);
      });
    }
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");

  const TROIKA_URL = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const env = {
    ...process.env,
    TROIKA_URL,
    CIRCUITS: "head",
    PROVERS_FILE: "provers.json",
    ARTIFACTS_DIR: "pool",
    INIT_CWD: directory,
  };
  const program = fileURLToPath(new URL("../cli/troika.js", import.meta.url));
  const start = (...args: readonly string[]): ChildProcess =>
    killOnExit(
      spawn(process.execPath, [program, ...args], {
        cwd: directory,
        env,
        stdio: ["ignore", "pipe", "inherit"],
      }),
    );
  const pool = start("pool");
  pool.stdout?.resume();

  async function roundTrip(file: string): Promise<Record<"client" | "pool" | "workerd", number>> {
    let peak = 0;
    const troika = async (...args: readonly string[]): Promise<string> => {
      const child = start(...args);
      const watching = setInterval(() => {
        peak = Math.max(peak, peakMb(child.pid));
      }, 20);
      assert(child.stdout);
      const [printed, [code]] = await Promise.all([text(child.stdout), once(child, "exit")]);
      clearInterval(watching);
      assert.equal(code, 0);
      return printed;
    };
    const { task_id, attempt } = JSON.parse(
      await troika("submit", "head", "--file", `data=${file}`, "--json", "--timeout", "900"),
    );
    assert.equal(attempt, 1);
    await troika("proof", task_id, "--out", "result.bin");
    return { client: peak, pool: peakMb(pool.pid), workerd: peakMb(cluster.pid) };
  }

  const small = await roundTrip("small");
  const began = performance.now();
  const large = await roundTrip("large");
  await failing;
  assert.equal(
    createHash("sha256")
      .update(readFileSync(join(directory, "result.bin")))
      .digest("hex"),
    expected.digest("hex"),
  );
  const seconds = Math.round((performance.now() - began) / 1_000);
  console.log(
    `${mb} MB there and ${resultMb} MB back in ${seconds} s, with ${seen.cuts} cuts and ${seen.leaders} failed leaders`,
  );
  for (const [name, limit] of [
    ["client", 300],
    ["pool", 300],
    ["workerd", 128],
  ] as const) {
    const grown = large[name] - small[name];
    console.log(
      `${name.padEnd(8)} peak ${small[name]} MB with 5 bytes, ${grown} MB more now (limit ${limit})`,
    );
    if (grown >= limit) process.exitCode = 1;
  }
}

if (flags.only !== "speed") await size();
if (flags.only !== "size") await speed();
await Promise.all([cluster.close(), s3.stop()]);
process.exit();
