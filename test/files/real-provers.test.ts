/**
 * Tests commands that read and write files the way real provers do, from `circuits add` to the saved result.
 */
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { PoolMetrics } from "../../worker-sim/pool/metrics.ts";
import { createPool } from "../../worker-sim/pool/pool.ts";
import { troika } from "../cli/in-process.ts";
import { type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { gnarkVector } from "../proofs/gnark/vectors.ts";

const directory = mkdtempSync(join(tmpdir(), "troika provers "));
let cluster: Cluster;
let client: Client;
beforeAll(async () => {
  cluster = await startCluster({ variables: { REPLICAS: "1" } });
  await ready(cluster);
  client = createClient({ url: cluster.url });
  vi.stubEnv("TROIKA_URL", cluster.url);
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await cluster.stop();
  rmSync(directory, { recursive: true });
});

/**
 * Writes a temporary file and returns its path. A "0x…" string is written as bytes, and an object as JSON.
 */
function written(name: string, content: string | object = ""): string {
  const text = typeof content === "string" ? content : JSON.stringify(content);
  writeFileSync(join(directory, name), text.startsWith("0x") ? Buffer.from(text.slice(2), "hex") : text);
  return join(directory, name);
}

/** Starts a pool, and returns an array that collects its log entries. */
async function startPool(circuits: Readonly<Record<string, object>>) {
  const logged: Record<string, unknown>[] = [];
  const env = {
    ...process.env,
    CIRCUITS: Object.keys(circuits).join(),
    ARTIFACTS_DIR: join(directory, "pool"),
    PROVERS_FILE: written("provers.json", { circuits }),
  };
  const pool = await createPool({
    configuration: readPoolConfiguration(env),
    client,
    metrics: new PoolMetrics(),
    log: (message, fields) => void logged.push({ message, ...fields }),
    env,
    read_every_ms: 100,
  });
  const running = pool.run();
  onTestFinished(() => {
    pool.drain();
    return running;
  });
  return logged;
}

test.each(["0.16-groth16-three-keccak256", "0.16-plonk-three"].map(gnarkVector))(
  "a binary gnark proof ($name) is accepted only for the task with the matching input",
  async ({ system: name, commitment_hash, files, proof, public: witness }) => {
    const flags = ["--public", "Product,Sums[2]", "--outputs", "Sums", "--commitment-hash", commitment_hash];
    const added = await troika("circuits", "add", name, "--gnark", written("vk", files.vk), ...flags);
    expect(added.output).toContain("Public signals: Product (from the input), Sums (from the prover).");
    const made = [written("proof", files.proof), written("public", witness)];
    const run = ["sh", "-c", 'cp "$0" "$2" && cp "$1" "$3"', ...made, "{proof}", "{public}"];
    await startPool({ [name]: { run } });

    const out = join(directory, name);
    const { output } = await troika("submit", name, '{"Product":15,"X":3,"Y":5}', "--json", "--out", out);
    expect(JSON.parse(readFileSync(join(out, "proof.json"), "utf8"))).toMatchObject(proof);
    const calldata = await fetch(
      `${cluster.url}/api/v1/tasks/${JSON.parse(output).task_id}/proof?file=calldata`,
    );
    expect(JSON.parse(`[${await calldata.text()}]`)[0]).toBe(files.proof_solidity);
    await expect(troika("submit", name, '{"Product":16}', "--max-attempts", "1")).rejects.toThrow(
      "public input 0 (Product) does not match the task",
    );
  },
);

test("circuits add --gnark reports what is missing, and warns about the commitment hash that it assumes", async () => {
  const { vk, files } = gnarkVector("0.16-groth16-range");
  const add = (file: string, ...flags: string[]) =>
    troika("circuits", "add", "tried", "--dry-run", "--gnark", file, ...flags);
  const json = written("vk.json", `\ufeff${JSON.stringify(vk, null, 1).replaceAll("\n", "\r\n")}`);
  expect((await add(json, "--unchecked")).output).toContain("--commitment-hash keccak256");
  await expect(add(json)).rejects.toThrow("The key has 3 public variables");
  await expect(add(json, "--public", "Product")).rejects.toThrow("List all of them");
  await expect(add(json, "--public", "a,b,c", "--outputs", "d")).rejects.toThrow("not in --public");
  for (const content of [files.proof, "", '{"G1":', "null", { nPublic: 1 }])
    await expect(add(written("other", content), "--unchecked")).rejects.toThrow(
      "is not a gnark verifying key",
    );
});

test("file extensions are preserved but don't affect task or circuit identity, and a result directory becomes a tar file", async () => {
  const add = (file: string) =>
    troika("circuits", "add", "packed", "--external", "--artifact", `program=${written(file, "program ")}`);
  await add("program");
  await add("ledger.json");
  const script = `mkdir -p "$3/é b/empty" && cat "$0" "$1" > "$3/proof" && ls "$2" > "$3/é b/names" &&
    echo "\${0##*.} \${1##*/}" >> "$3/é b/names"`;
  const run = ["sh", "-c", script, "{program}", "{file:witness}", "{files}", "{output}"];
  // The disk limit allows for the result, but not for a second copy of the input.
  await startPool({ packed: { run, check: ["test", "-s", "{output}/proof"], disk_gb: 0.00015 } });

  const witness = "w".repeat(100_000);
  const out = join(directory, "proof.tar");
  const submit = async (file: string) => {
    const flags = ["--file", `witness=${written(file, witness)}`, "--json", "--out", out];
    return JSON.parse((await troika("submit", "packed", "{}", ...flags)).output).task_id;
  };
  const taskId = await submit("my witness.gz");
  const content = (name: string) => execFileSync("tar", ["-xOf", out, name], { encoding: "utf8" });
  expect(content("proof")).toBe(`program ${witness}`);
  execFileSync("tar", ["-xf", out, "-C", directory]);
  expect(readFileSync(join(directory, "é b/names"), "utf8")).toBe("witness\njson witness.gz\n");
  expect(await submit("witness.not an extension")).toBe(taskId);

  const file = await client.files.upload(written("w", "w"));
  for (const extension of ["json", "./../x", ".", ".a b"])
    await expect(
      client.tasks.submit("packed", { files: { witness: { ...file, extension } } }),
    ).rejects.toThrow("must be a file extension");
});

test.each([
  ["nothing", 'mkdir "$0"', "wrote 0 bytes"],
  [
    "a link",
    'mkdir "$0" && echo 1 > other && ln -s ../other "$0/proof"',
    '"proof" in {output} is not a regular file',
  ],
])("a result directory that contains %s is rejected", async (what, script, reason) => {
  const name = what.replace(" ", "-");
  await troika("circuits", "add", name, "--external");
  await startPool({ [name]: { run: ["sh", "-c", script, "{output}"] } });
  await expect(troika("submit", name, "{}", "--max-attempts", "1")).rejects.toThrow(reason);
});

const addExternal = (name: string) => troika("circuits", "add", name, "--external");
const submit = async (name: string, input: object, more: object = {}) =>
  (await client.tasks.submit(name, { input, ...more })).task_id;
const attemptsOf = async (taskId: string) => (await client.tasks.attempts(taskId)).items;
const ended = (taskId: string) => client.tasks.wait(taskId);

test("the time that a long-running prover spends loading its key doesn't count toward the time limit", async () => {
  await addExternal("slow-key");
  const script = 'sleep 2; while read -r output; do echo result > "$output"; echo {}; done';
  await startPool({ "slow-key": { run: ["sh", "-c", script], job: "{output}" } });
  const taskId = await submit("slow-key", {}, { max_runtime_ms: 1_000, max_attempts: 1 });
  await ended(taskId);
  expect(await attemptsOf(taskId)).toMatchObject([{ outcome: "completed", load_allowance_ms: 600_000 }]);
  if (process.platform === "linux")
    expect((await troika("tasks", taskId)).output).toMatch(/proved in .*; peak memory [\d.]+ [kM]B/);
});

test("a failed command's stdout goes to a private file, and only the file's path is logged", async () => {
  await addExternal("talks");
  const logged = await startPool({ talks: { run: ["sh", "-c", "echo on stdout; exit 65"] } });
  const taskId = await submit("talks", {});
  await ended(taskId);
  const path = String(logged.find(({ message }) => message === "failed")?.output);
  expect([readFileSync(path, "utf8"), statSync(path).mode & 0o777]).toEqual([
    expect.stringContaining("on stdout"),
    0o600,
  ]);
  expect(JSON.stringify([logged, await attemptsOf(taskId)])).not.toContain("on stdout");
});

test("a broken GPU is temporarily disabled while the other keeps proving, and no task fails", async () => {
  await addExternal("two-gpus");
  const [good, dead] = [`GPU-${randomUUID()}`, `GPU-${randomUUID()}`];
  const gate = join(directory, "gate");
  const script = `[ $CUDA_VISIBLE_DEVICES = ${good} ] || exit 1; until [ -e "$0" ]; do sleep 0.05; done; echo r > "$1"`;
  const tasks = await Promise.all([1, 2, 3, 4, 5, 6].map((n) => submit("two-gpus", { n })));
  const logged = await startPool({
    "two-gpus": { run: ["sh", "-c", script, gate, "{output}"], gpus: [good, dead] },
  });
  const failures = () => logged.filter(({ message }) => message === "failed").length;
  const worker = await eventually("the GPU rests, or fails on", async () => {
    const found = (await client.workers.list()).items.find(({ circuits }) => circuits.includes("two-gpus"));
    return found?.problems !== undefined || failures() > 3 ? found : undefined;
  });
  written("gate");
  expect(worker.problems).toEqual([
    { reason: expect.stringContaining(`GPU ${dead} is temporarily disabled`) },
  ]);
  for (const taskId of tasks) expect((await ended(taskId)).status).toBe("completed");
  expect(failures()).toBe(3);
});

/**
 * Registers a gnark circuit, and returns the paths of a real proof for `Product` = 15 and its public witness.
 */
async function addProduct(name: string): Promise<readonly string[]> {
  const { files, commitment_hash, public: witness } = gnarkVector("0.16-groth16-three-keccak256");
  const flags = ["--public", "Product,Sums[2]", "--outputs", "Sums", "--commitment-hash", commitment_hash];
  await troika("circuits", "add", name, "--gnark", written("vk", files.vk), ...flags);
  return [written("proof", files.proof), written("public", witness)];
}

test("a long-running prover is restarted after three rejected proofs", async () => {
  const starts = written("starts");
  const script = `echo >> "$2"; while read -r to; do cp "$0" "$to/proof.json"; cp "$1" "$to/public.json"; echo {}; done`;
  const run = ["sh", "-c", script, ...(await addProduct("stale")), starts];
  await startPool({ stale: { run, job: "{directory}" } });
  for (const Product of [1, 2, 3]) await ended(await submit("stale", { Product }, { max_attempts: 1 }));
  expect((await ended(await submit("stale", { Product: 15 }))).status).toBe("completed");
  expect(readFileSync(starts, "utf8")).toBe("\n\n");
});

test("pool --try runs a prover once and verifies its proof, without creating a task", async () => {
  const script = 'cat "$2"; echo proving >&2; cp "$0" proof.json; cp "$1" public.json';
  const run = ["sh", "-c", script, ...(await addProduct("on-trial")), "{file:note}"];
  const file = written("trial.json", { circuits: { "on-trial": { run } } });
  vi.stubEnv("TMPDIR", directory);
  const flags = ["--provers-file", file, "--artifacts-dir", join(directory, "pool"), "--try", "on-trial"];
  const tried = (...more: string[]) => troika("pool", ...flags, ...more);
  const note = ["--file", `note=${written("note.txt", "a local file\n")}`];
  const { output } = await tried(`@${written("input.json", { Product: 15 })}`, ...note);
  expect(output).toMatch(/sh -c 'cat .*note\.txt.*a local file.*The proof is valid/s);
  const [, kept = ""] = /The directory is kept: (.*)/.exec(output) ?? [];
  expect(readFileSync(join(kept, "input.json"), "utf8")).toBe('{"Product":15}');
  await expect(tried('{"Product":16}', ...note)).rejects.toThrow(
    "public input 0 (Product) does not match the task",
  );
  await expect(tried('{"Product":15}')).rejects.toThrow("the command needs the file note");
  await expect(tried("{}", ...note)).rejects.toThrow("input.Product");
  await expect(troika("pool", "--provers-file", file, "--try", "other", "{}")).rejects.toThrow(
    "no circuit other",
  );
  expect((await client.tasks.list({ circuit: "on-trial" })).items).toEqual([]);
});

test("pool --try explains the wait when a long-running prover writes its result but doesn't respond", async () => {
  await troika("circuits", "add", "mute", "--external");
  const go = join(directory, "answer now");
  const script = 'read -r to; echo 1 > "$to"; echo "$1"; until [ -e "$0" ]; do sleep 0.1; done; echo {}; cat';
  const file = written("mute.json", {
    circuits: { mute: { run: ["sh", "-c", script, go, '{"done":true}'], job: "{output}" } },
  });
  vi.stubEnv("TMPDIR", directory);
  const flags = ["--provers-file", file, "--artifacts-dir", join(directory, "pool"), "--try", "mute"];
  const trying = troika("pool", ...flags, "{}");
  onTestFinished(() => void written("answer now"));
  const warned = vi.mocked(console.error);
  await vi.waitFor(() => expect(warned.mock.calls.join()).toContain("flush stdout"), { timeout: 20_000 });
  expect(warned.mock.calls.join()).toContain("ignored a line of JSON");
  written("answer now");
  expect((await trying).output).toContain("The result is");
});
