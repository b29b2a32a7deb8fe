/**
 * Measures the disk store's CPU and memory use. Linux only.
 *
 *     node bench/disk-store.ts add OTHER [--mb 600]
 *     node bench/disk-store.ts memory [--mb 5000]
 *
 * `add` measures the CPU time of `circuits add` on a `troika start` cluster, compared with the checkout at
 * OTHER. It needs a C compiler to generate its key, and its target assumes that OTHER is release 0.6.0.
 * `memory` measures a host's memory while one file is uploaded and downloaded.
 *
 * `--runs N` repeats the measurement on fresh clusters, and reports the median and range. The script exits
 * with 1 if it misses a target.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { createClient, type FileSource } from "../src/client/index.ts";
import { hashOfStored } from "../test/files/support.ts";
import { killOnExit, removeOnExit } from "../test/support/children.ts";
import { freeClusterPort } from "../test/support/cluster-port.ts";
import { median, rounded } from "./figure.ts";
import { fittedKey } from "./provers/fitted-key.ts";

const OWN = join(import.meta.dirname, "..");
const RATIO_MAX = 0.25;
const GROWTH_MB_MAX = 200;
const CONSTRAINT_BYTES = 578;
const PART_BYTES = 8 * 2 ** 20;
const TICKS_PER_S = 100;
/** How long to wait for the processes to finish starting and free their startup memory. */
const SETTLE_MS = 15_000;
const scratch = removeOnExit(mkdtempSync(join(tmpdir(), "troika-disk-store-")));

function troika(checkout: string, ...args: readonly string[]) {
  const program = ["--no-warnings", join(checkout, "cli/troika.js"), ...args];
  const child = killOnExit(
    spawn(process.execPath, program, { cwd: checkout, stdio: ["ignore", "ignore", "inherit"] }),
  );
  return {
    child,
    ended: once(child, "exit").then(([code]) => assert.equal(code, 0, `troika ${args[0]} failed`)),
  };
}

/** Returns the `/proc/PID/stat` fields of a process and all its descendants, starting at the state field. */
function processTreeStats(pid: number | undefined): readonly (readonly number[])[] {
  const all = readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => {
      try {
        const stat = readFileSync(`/proc/${name}/stat`, "utf8");
        return {
          id: Number(name),
          fields: stat
            .slice(stat.lastIndexOf(")") + 2)
            .split(" ")
            .map(Number),
        };
      } catch {
        return [];
      }
    });
  const found = all.filter(({ id }) => id === pid);
  for (const { id } of found) found.push(...all.filter(({ fields }) => fields[1] === id));
  return found.map(({ fields }) => fields);
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0);
/** Returns the CPU time of this process and its descendants, including those that have exited. */
const cpuSeconds = (): number =>
  sum(processTreeStats(process.pid).flatMap((fields) => fields.slice(11, 15))) / TICKS_PER_S;

const summary = (values: readonly number[]): string =>
  `${rounded(median(values))} (${rounded(Math.min(...values))} to ${rounded(Math.max(...values))})`;

async function waitUntilSettled(url: string): Promise<void> {
  await createClient({ url, retry_for_ms: 120_000 }).circuits.list();
  await sleep(SETTLE_MS);
}

/**
 * Copies a checkout to the scratch directory, because `troika start` writes to the checkout that it runs
 * from.
 */
function copyOf(checkout: string): string {
  const copy = join(scratch, "other");
  for (const name of readdirSync(checkout).filter((name) => !/^(\.|node_modules$|clients$|test$)/.test(name)))
    cpSync(join(checkout, name), join(copy, name), { recursive: true });
  symlinkSync(join(checkout, "node_modules"), join(copy, "node_modules"));
  return copy;
}

async function secondsOfAdd(checkout: string, zkey: string): Promise<number> {
  const [port, state] = [await freeClusterPort(), mkdtempSync(join(scratch, "state-"))];
  const cluster = troika(checkout, "start", "--no-pool", "--state", state, "--port", String(port));
  await waitUntilSettled(`http://127.0.0.1:${port}`);
  const before = cpuSeconds();
  await troika(checkout, "circuits", "add", "large", "--zkey", zkey, "--unchecked", "--state", state).ended;
  const seconds = cpuSeconds() - before;
  cluster.child.kill();
  await cluster.ended;
  rmSync(state, { recursive: true });
  return seconds;
}

async function add(other: string, mb: number, runs: number): Promise<boolean> {
  const { zkey } = fittedKey(join(scratch, "key"), {
    constraints: Math.round((mb * 1e6) / CONSTRAINT_BYTES),
  });
  const copy = copyOf(other);
  const ratios: number[] = [];
  while (ratios.length < runs) {
    const [own, theirs] = [await secondsOfAdd(OWN, zkey), await secondsOfAdd(copy, zkey)];
    console.log(
      `the command and the cluster take ${own.toFixed(1)} s here, and ${theirs.toFixed(1)} s in ${other}`,
    );
    ratios.push(own / theirs);
  }
  console.log(
    `with a key of ${Math.round(statSync(zkey).size / 1e6)} MB, the ratio is ${summary(ratios)}; the target is ${RATIO_MAX}`,
  );
  return median(ratios) <= RATIO_MAX;
}

async function growthMb(mb: number): Promise<number> {
  const hosts = mkdtempSync(join(scratch, "hosts-"));
  const port = await freeClusterPort();
  const url = `http://127.0.0.1:${port}`;
  await troika(
    OWN,
    "hosts",
    "init",
    hosts,
    `--public-port=${port}`,
    `--name=coordinator-1=http://127.0.0.1:${port + 10}`,
  ).ended;
  const host = troika(OWN, "serve", join(hosts, "coordinator-1"));
  await waitUntilSettled(url);
  const part = new Uint8Array(randomBytes(PART_BYTES));
  const source: FileSource = {
    size: PART_BYTES * Math.ceil((mb * 1e6) / PART_BYTES),
    slice: (start, end) => ({
      arrayBuffer: async () => part.buffer.slice(start % PART_BYTES, (start % PART_BYTES) + end - start),
    }),
  };
  const hash = createHash("sha256");
  for (let at = 0; at < source.size; at += PART_BYTES) hash.update(part);
  const sha256 = hash.digest("hex");
  const pageBytes =
    1_024 * Number(/KernelPageSize:\s+(\d+)/.exec(readFileSync("/proc/self/smaps", "utf8"))?.[1]);
  const residentMb = (): number =>
    Math.round((sum(processTreeStats(host.child.pid).map((fields) => fields[21] ?? 0)) * pageBytes) / 1e6);
  const idle = residentMb();
  let peak = idle;
  const watching = setInterval(() => {
    peak = Math.max(peak, residentMb());
  }, 200);
  const client = createClient({ url });
  const { file_id } = await client.files.upload(source, { sha256 });
  console.log(
    `the host has ${idle} MB when idle, and up to ${peak} MB while ${Math.round(source.size / 1e6)} MB go in`,
  );
  assert.equal(await hashOfStored(client, file_id), sha256);
  clearInterval(watching);
  console.log(`with the way out, its peak is ${peak - idle} MB above idle`);
  host.child.kill();
  await host.ended;
  rmSync(hosts, { recursive: true });
  return peak - idle;
}

async function memory(mb: number, runs: number): Promise<boolean> {
  const growths: number[] = [];
  while (growths.length < runs) growths.push(await growthMb(mb));
  console.log(`the peak is ${summary(growths)} MB above idle; the target is ${GROWTH_MB_MAX}`);
  return Math.max(...growths) < GROWTH_MB_MAX;
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { mb: { type: "string" }, runs: { type: "string", default: "1" } },
});
const [what, other] = positionals;
assert(
  what === (other === undefined ? "memory" : "add"),
  "usage: node bench/disk-store.ts (add OTHER | memory) [--mb N] [--runs N]",
);
const isMet =
  other === undefined
    ? await memory(Number(values.mb ?? 5_000), Number(values.runs))
    : await add(resolve(other), Number(values.mb ?? 600), Number(values.runs));
process.exit(isMet ? 0 : 1);
