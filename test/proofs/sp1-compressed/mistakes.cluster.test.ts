/**
 * Tests configuration mistakes that could waste SP1 proving time, using a real cluster and pool. The prover
 * is a stub that copies a recorded proof.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { type Client, createClient } from "../../../src/client/index.ts";
import { readPoolConfiguration } from "../../../worker-sim/pool/configuration.ts";
import { runPool } from "../../../worker-sim/pool/library.ts";
import { PoolMetrics } from "../../../worker-sim/pool/metrics.ts";
import { createPool } from "../../../worker-sim/pool/pool.ts";
import { troika } from "../../cli/in-process.ts";
import { type Cluster, ready, startCluster } from "../../cluster/harness.ts";
import { sha256Of } from "../../files/support.ts";
import { definition, PUBLIC_VALUES, recorded, TEXT_HASH } from "./recorded.ts";

const OWN_KEY = definition.program_vkey;
const STALE_KEY = `0x00${"11".repeat(31)}`;
const PATIENT = { timeout: 60_000 };

/** A stub prover that logs each job with its process ID, and responds like `troika-sp1`. */
const PROVER = `
import { appendFileSync, copyFileSync } from "node:fs";
import { createInterface } from "node:readline";
const [log, proof] = process.argv.slice(2);
for await (const line of createInterface({ input: process.stdin })) {
  const job = JSON.parse(line);
  appendFileSync(log, JSON.stringify({ ...job, pid: process.pid }) + "\\n");
  const is_other = job.program_vkey !== undefined && job.program_vkey !== "${OWN_KEY}";
  if (!is_other) copyFileSync(proof, job.output);
  console.log(JSON.stringify(is_other ? { error: "another program", exit: 75, program_vkey: "${OWN_KEY}" } : {}));
}`;

let cluster: Cluster;
let client: Client;
const directory = mkdtempSync(join(tmpdir(), "troika-sp1-"));

beforeAll(async () => {
  const entry = new URL("../../support/sp1-worker.ts", import.meta.url);
  cluster = await startCluster({ variables: { REPLICAS: "1", INPUT_RETENTION: "until-deleted" } }, entry);
  await ready(cluster);
  client = createClient({ url: cluster.url });
});
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true });
});

function written(name: string, content: string | Uint8Array): string {
  writeFileSync(join(directory, name), content);
  return join(directory, name);
}

function cli(...argv: readonly string[]) {
  vi.stubEnv("TROIKA_URL", cluster.url).stubEnv("TMPDIR", directory);
  onTestFinished(() => void vi.unstubAllEnvs());
  return troika(...argv);
}

function entryFor(circuit: string, proof: Uint8Array = recorded("valid")) {
  const log = written(`${circuit}.log`, "");
  const run = [process.execPath, written("prover.mjs", PROVER), log, written(`${circuit}.bin`, proof)];
  return {
    file: written(`${circuit}.json`, JSON.stringify({ circuits: { [circuit]: { run, job: "{job}" } } })),
    jobs: (): { pid: number; task_id: string }[] =>
      readFileSync(log, "utf8")
        .split("\n")
        .flatMap((line) => (line === "" ? [] : JSON.parse(line))),
  };
}

/** Starts a pool, and returns a function that stops it. */
async function startPool(circuit: string, PROVERS_FILE: string): Promise<() => Promise<void>> {
  const env = {
    TROIKA_URL: cluster.url,
    WORKER_ID: circuit,
    CIRCUITS: circuit,
    PROVERS_FILE,
    ARTIFACTS_DIR: join(directory, `${circuit}-pool`),
  };
  const configuration = readPoolConfiguration(env);
  const pool = await createPool({ configuration, client, metrics: new PoolMetrics(), log() {}, env });
  const running = pool.run();
  function end(): Promise<void> {
    pool.drain();
    return running;
  }
  onTestFinished(end);
  return end;
}

async function submitFour(circuit: string): Promise<void> {
  for (const n of [1, 2, 3, 4]) await client.tasks.submit(circuit, { input: { n }, max_attempts: 1 });
}

/**
 * Waits until the worker reports the program key mismatch and has released all its tasks. Returns the tasks'
 * errors.
 */
async function paused(circuit: string): Promise<readonly string[]> {
  const reason = new RegExp(`isn't accepting tasks for ${circuit}: .*${OWN_KEY}.*${STALE_KEY}`);
  await vi.waitFor(async () => expect((await cli("workers")).output).toMatch(reason), PATIENT);
  return vi.waitFor(async () => {
    const { items } = await client.tasks.list({ circuit });
    expect(items).toMatchObject(Array(4).fill({ status: "pending", attempts_spent: 0 }));
    return items.flatMap(({ error }) => error ?? []);
  }, PATIENT);
}

test("the prover receives the program key, and the task's expect normalized to a hash or prefix", async () => {
  await client.circuits.put("told", definition);
  const { file, jobs } = entryFor("told");
  await startPool("told", file);
  const hash = sha256Of(Buffer.from(PUBLIC_VALUES.slice(2), "hex"));
  for (const [given, told] of [
    [{ prefix: TEXT_HASH }, { prefix: TEXT_HASH }],
    [{ sha256: hash.toUpperCase() }, { sha256: `0x${hash}` }],
    [{ equals: PUBLIC_VALUES }, { sha256: `0x${hash}` }],
    [undefined, undefined],
  ]) {
    const { task_id } = await client.tasks.submit("told", { input: {}, ...(given && { expect: given }) });
    await vi.waitFor(async () => expect((await client.tasks.get(task_id)).status).toBe("completed"), PATIENT);
    expect(jobs().at(-1)).toMatchObject({ task_id, program_vkey: OWN_KEY });
    expect(Object(jobs().at(-1)).expect).toEqual(told);
  }
});

test("a program key mismatch pauses the circuit until the pool restarts, without killing the prover or failing tasks", async () => {
  await client.circuits.put("stale", { ...definition, program_vkey: STALE_KEY });
  await submitFour("stale");
  const { file, jobs } = entryFor("stale");
  const end = await startPool("stale", file);
  const errors = await paused("stale");
  expect(errors).toContainEqual(expect.stringMatching(`^other-program: .*${OWN_KEY}.*${STALE_KEY}`));
  const pids = new Set(jobs().map(({ pid }) => pid));
  expect(pids.size).toBe(1);
  for (const pid of pids) expect(process.kill(pid, 0)).toBe(true);

  await end();
  const asked = jobs().length;
  await startPool("stale", file);
  await vi.waitFor(() => expect(jobs().length).toBeGreaterThan(asked), PATIENT);
});

test("a proof of the wrong program pauses the circuit and cancels the next proof, without using up an attempt", async () => {
  await client.circuits.put("refused", { ...definition, program_vkey: STALE_KEY });
  await submitFour("refused");
  let begun = 0;
  const over = new AbortController();
  const running = runPool({
    url: cluster.url,
    circuits: {
      // Only the first proof finishes. The others run until they are aborted, as if they took hours.
      refused: ({ output = "", signal }) =>
        begun++ === 0
          ? writeFile(output, recorded("valid"))
          : new Promise<void>((_, reject) => signal.addEventListener("abort", () => reject(signal.reason))),
    },
    artifacts_dir: join(directory, "refused-pool"),
    drain_ms: 0,
    log() {},
    signal: over.signal,
  });
  onTestFinished(() => {
    over.abort();
    return running;
  });
  expect(await paused("refused")).toContainEqual(
    expect.stringMatching(`^proof-invalid: .*${OWN_KEY}.*${STALE_KEY}`),
  );
  expect(begun).toBeLessThanOrEqual(2);
});

/** Submits a task that has one attempt, and returns it after its first failure. */
async function firstFailure(circuit: string) {
  const { task_id } = await client.tasks.submit(circuit, { input: {}, max_attempts: 1 });
  return vi.waitUntil(() => client.tasks.get(task_id).then((task) => task.error && task), PATIENT);
}

async function failWith(circuit: string, system: "sp1" | "sp1-compressed", script: string) {
  await client.circuits.put(circuit, { system, program_vkey: OWN_KEY });
  const circuits = { [circuit]: { run: ["sh", written(`${circuit}.sh`, script)] } };
  await startPool(circuit, written(`${circuit}.json`, JSON.stringify({ circuits })));
  return firstFailure(circuit);
}

const PRINT_WRAP = `echo '{"proof":"0x00","public_values":"0x"}'`;

test.for([
  ["compressed-file", "sp1", "echo compressed > output", "wrapped"],
  ["wrap-in-file", "sp1-compressed", `${PRINT_WRAP} > proof.json`, "compressed"],
  ["printed-wrap", "sp1-compressed", PRINT_WRAP, "compressed"],
] as const)(
  "a prover in the other mode can't fail a task: %s",
  async ([circuit, system, script, required]) => {
    expect(await failWith(circuit, system, script)).toMatchObject({
      attempts_spent: 0,
      error: expect.stringContaining(`requires a ${required} proof`),
    });
  },
);

test("a function that returns a wrap can't fail a task that requires a compressed proof", async () => {
  await client.circuits.put("returned", definition);
  const over = new AbortController();
  const running = runPool({
    url: cluster.url,
    circuits: { returned: async () => ({ proof: { proof: "0x00", public_values: "0x" } }) },
    artifacts_dir: join(directory, "returned-pool"),
    drain_ms: 0,
    log() {},
    signal: over.signal,
  });
  onTestFinished(() => {
    over.abort();
    return running;
  });
  expect(await firstFailure("returned")).toMatchObject({
    attempts_spent: 0,
    error: expect.stringMatching(/^no-proof: .*requires a compressed proof/),
  });
  expect((await cli("workers")).output).toContain("isn't accepting tasks for returned");
});

test("a prover's scratch directory isn't mistaken for a compressed proof", async () => {
  expect(await failWith("scratch", "sp1", "mkdir output")).toMatchObject({
    status: "failed",
    error: expect.stringContaining("there is no proof.json"),
  });
});

test("pool --try verifies a compressed proof as the cluster does", async () => {
  await client.circuits.put("tried", definition);
  function tried(proof: Uint8Array, input = {}) {
    const flags = [
      "--provers-file",
      entryFor("tried", proof).file,
      "--artifacts-dir",
      join(directory, "try"),
    ];
    return cli("pool", ...flags, "--try", "tried", JSON.stringify(input));
  }
  const forged = recorded("valid");
  forged.writeUInt8(forged.readUInt8(600_000) ^ 1, 600_000);
  await expect(tried(forged)).rejects.toThrow("SP1's verifier rejected the proof");
  await expect(tried(recorded("panic"))).rejects.toThrow("exit code 1");
  const otherInput = { input: {}, expect: { prefix: "0x00" } };
  await expect(tried(recorded("valid"), otherInput)).rejects.toThrow(
    /does not (match|start with) the task's/,
  );
  expect((await tried(recorded("valid"))).output).toContain("The proof is valid.");
});

function elfFor(machine: number): Uint8Array {
  const header = Buffer.alloc(64);
  header.write("\x7fELF");
  header.writeUInt16LE(machine, 18);
  return header;
}

test.each([
  ["a text file", "version https://git-lfs.github.com/spec/v1\n"],
  ["an empty file", ""],
  ["a program for x86", elfFor(62)],
])("circuits add rejects %s as the ELF, and registers nothing", async (_, content) => {
  const add = ["circuits", "add", "no-elf", `@${written("lines.json", JSON.stringify(definition))}`];
  for (const flags of [[], ["--dry-run"]])
    await expect(cli(...add, "--artifact", `elf=${written("lines.elf", content)}`, ...flags)).rejects.toThrow(
      "lines.elf is not a RISC-V ELF file",
    );
  await expect(client.circuits.get("no-elf")).rejects.toMatchObject({ code: "circuit-unknown" });
});

test("circuits add prints the program key, and a working submit command with the guest's input file", async () => {
  const file = written("lines.json", JSON.stringify(definition));
  const elf = `elf=${written("lines.elf", elfFor(243))}`;
  const { output } = await cli("circuits", "add", "hinted", `@${file}`, "--artifact", elf);
  expect(output).toContain(`hinted is registered, with the program_vkey ${OWN_KEY}.`);
  const [, hint = ""] = /Submit a task with: .* (submit .*)/.exec(output) ?? [];
  const words = hint.replace("input.bin", written("input.bin", "one\n")).replaceAll("'", "").split(" ");
  const { file: provers, jobs } = entryFor("hinted");
  await startPool("hinted", provers);
  expect((await cli(...words)).output).toContain("proof verified");
  expect(await client.tasks.get(jobs()[0]?.task_id ?? "")).toMatchObject({ files: { data: { bytes: 4 } } });
});

test("circuits add suggests --after for an aggregating guest", async () => {
  const [file, elf] = [written("lines.json", JSON.stringify(definition)), written("lines.elf", elfFor(243))];
  const artifacts = ["--artifact", `elf=${elf}`, "--artifact", `parent_elf=${elf}`];
  const { output } = await cli("circuits", "add", "total", `@${file}`, ...artifacts);
  expect(output).toContain("submit total --after block-1=TASK_ID");
});
