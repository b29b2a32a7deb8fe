/** End-to-end tests of files with real pools and the CLI, on a cluster that requires tokens. */

import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { poseidon2 } from "poseidon-lite/poseidon2";
import { wtns } from "snarkjs";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { newIdentity } from "../../src/client/age.ts";
import { type Client, createClient, type StoredFile } from "../../src/client/index.ts";
import { seal } from "../../src/client/sealed.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { InputError, type Produce, type Prove, runPool } from "../../worker-sim/pool/library.ts";
import { PoolMetrics } from "../../worker-sim/pool/metrics.ts";
import { createPool } from "../../worker-sim/pool/pool.ts";
import { circuitFiles } from "../circuits/index.ts";
import { troika } from "../cli/in-process.ts";
import { type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { examplePath, runExample } from "../support/examples.ts";
import { hashOfStored, seededBytes, sha256Of, TROIKA_TOKENS } from "./support.ts";

const directory = mkdtempSync(join(tmpdir(), "troika pools "));
let cluster: Cluster;
let client: Client;
beforeAll(async () => {
  cluster = await startCluster({
    variables: { TROIKA_TOKENS, TENANTS: "separate", INPUT_RETENTION: "until-proved" },
  });
  await ready(cluster);
  client = createClient({ url: cluster.url, token: "root" });
  vi.stubEnv("TROIKA_URL", cluster.url).stubEnv("TROIKA_TOKEN", "root");
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await cluster.stop();
  rmSync(directory, { recursive: true });
});

function written(name: string, content: string | object): string {
  writeFileSync(join(directory, name), typeof content === "string" ? content : JSON.stringify(content));
  return join(directory, name);
}

async function startPool(token: "cpu" | "gpu", settings: NodeJS.ProcessEnv): Promise<void> {
  const env = {
    ...process.env,
    TROIKA_TOKEN: token,
    WORKER_ID: token,
    CONCURRENCY: "1",
    ARTIFACTS_DIR: join(directory, token),
    ...settings,
  };
  const pool = await createPool({
    configuration: readPoolConfiguration(env),
    client: createClient({ url: cluster.url, token }),
    metrics: new PoolMetrics(),
    log: () => undefined,
    env,
    read_every_ms: 100,
  });
  const running = pool.run();
  onTestFinished(() => {
    pool.drain();
    return running;
  });
}

async function isDeleted(fileId: string): Promise<boolean> {
  return (await (await cluster.bucket()).list({ prefix: `files/${fileId}/` })).objects.length === 0;
}

test("examples/pipeline: one pool calculates the witness, another proves from it, and no secret remains", async () => {
  await startPool("cpu", {
    CIRCUITS: "pipeline-witness",
    PROVERS_FILE: examplePath("pipeline/provers.json"),
  });
  await startPool("gpu", { CIRCUITS: "pipeline-proof" });
  const stdout = await runExample("pipeline/pipeline.mjs");
  expect(stdout).toMatch(/by cpu.pipeline-witness: \d+ bytes, not verified/);
  expect(stdout).toContain(`by gpu: digest ${poseidon2([1234567890, 987654321])}, verified`);
  await eventually(
    "only wasm and zkey are left",
    async () => (await (await cluster.bucket()).list({ prefix: "" })).objects.length === 2,
  );
  await expect.poll(() => globSync("*/{held/*/{proof,output}-*,spool/*}", { cwd: directory })).toEqual([]);
});

test("circuits add uploads its files, and an input file supplies private signals to both built-in and command provers", async () => {
  const { wasm, zkey, sym, recorded } = circuitFiles("mul");
  for (const name of ["threads", "command"])
    await troika("circuits", "add", name, "--wasm", wasm, "--zkey", zkey, "--sym", sym);
  const run = ["sh", "-c", 'cp "$0" "$1" && cat "$2"', "{input}", join(directory, "seen.json"), recorded];
  await startPool("gpu", {
    CIRCUITS: "threads,command",
    PROVERS_FILE: written("mul.json", { circuits: { command: { run } } }),
  });
  const secret = written("secret.json", '\ufeff{"p":"0x2","s":3}\r\n');
  for (const name of ["threads", "command"]) {
    const { output } = await troika("submit", name, '{"p":2}', "--file", `input=${secret}`, "--json");
    expect(JSON.parse(output)).toMatchObject({ status: "completed", public_inputs: ["6", "2"] });
    const misnamed = await client.tasks.submit(name, {
      input: { p: 2, s: 3 },
      files: { inptu: await client.files.upload(secret) },
    });
    await expect.poll(async () => (await client.tasks.get(misnamed.task_id)).error).toMatch(/^files-missing/);
    await client.tasks.cancel(misnamed.task_id);
    if (name === "threads") {
      const flags = ["--file", `input=${secret}`, "--file", `balances=${secret}`, "--max-attempts", "1"];
      await expect(troika("submit", name, '{"p":2}', ...flags)).rejects.toThrow(/files-missing: .*balances/);
    }
    // Both input files are invalid. The first contains a number that JSON.parse would round, and the second
    // contradicts the task's public input.
    for (const [signal, text] of Object.entries({ s: '{"s":12345678901234567891}', p: '{"p":5,"s":3}' }))
      await expect(
        troika("submit", name, '{"p":2}', "--file", `input=${written("wrong.json", text)}`),
      ).rejects.toThrow(new RegExp(`invalid-input: .*files.input.${signal} `));
  }
  expect(JSON.parse(readFileSync(join(directory, "seen.json"), "utf8"))).toEqual({ p: 2, s: 3 });
});

test("a prover function that ignores a task's files can neither complete it nor report its input as invalid", async () => {
  const { wasm, zkey, sym, recorded } = circuitFiles("mul");
  await troika("circuits", "add", "old", "--wasm", wasm, "--zkey", zkey, "--sym", sym);
  const proof = JSON.parse(readFileSync(recorded, "utf8"));
  const old = vi.fn<Prove>();
  const over = new AbortController();
  const running = runPool({
    url: cluster.url,
    token: "gpu",
    circuits: { old },
    artifacts_dir: join(directory, "old"),
    log: () => undefined,
    signal: over.signal,
  });
  onTestFinished(() => {
    over.abort();
    return running;
  });
  async function taskWith(prove: Prove) {
    old.mockImplementation(prove);
    const files = { input: await client.files.upload(written("s.json", { s: 3 })) };
    const { task_id } = await client.tasks.submit("old", { input: { p: 2 }, files, max_attempts: 1 });
    return client.tasks.wait(task_id);
  }
  const refused = { error: expect.stringMatching(/^no-capable-worker: .*files-missing: .*request\.files/) };
  expect(await taskWith(async ({ signal: _, ...copy }) => copy && proof)).toMatchObject(refused);
  expect(await taskWith(() => Promise.reject(new InputError("s is missing")))).toMatchObject(refused);
  expect(await taskWith(async ({ files }) => files?.input && proof)).toMatchObject({ status: "completed" });
});

test("an external circuit's function must read the task's files, if it has any", async () => {
  await troika("circuits", "add", "join", "--external");
  const over = new AbortController();
  const running = runPool({
    url: cluster.url,
    token: "gpu",
    circuits: { join: async ({ output = "" }) => writeFileSync(output, "joined") },
    artifacts_dir: join(directory, "join"),
    log: () => undefined,
    signal: over.signal,
  });
  onTestFinished(() => {
    over.abort();
    return running;
  });
  const part = await client.tasks.submit("join", { input: {} });
  expect(await client.tasks.wait(part.task_id)).toMatchObject({ status: "completed" });
  const whole = await client.tasks.submit("join", { input: {}, after: { part: part.task_id } });
  await expect.poll(async () => (await client.tasks.get(whole.task_id)).error).toMatch(/^files-missing/);
  await client.tasks.cancel(whole.task_id);
});

test("a prover command's result file is delivered only if its check command passes", async () => {
  await troika(
    "circuits",
    "add",
    "stark",
    `@${written("stark.json", { system: "external" })}`,
    "--artifact",
    `elf=${written("elf", "elf ")}`,
  );
  const stark = {
    run: ["sh", "-c", 'test ! -s "$1" || cat "$0" "$1" > "$2"', "{elf}", "{file:trace}", "{output}"],
    check: ["sh", "-c", 'grep -q good "$0" || { echo bad receipt >&2; exit 65; }', "{output}"],
  };
  await startPool("gpu", {
    CIRCUITS: "stark",
    PROVERS_FILE: written("provers.json", { circuits: { stark } }),
  });
  const submit = (name: string, content: string) =>
    troika(
      "submit",
      "stark",
      '{"input":{},"max_attempts":1}',
      "--file",
      `${name}=${written("a=b.bin", content)}`,
    );
  await expect(submit("trace", "bad")).rejects.toThrow("check-failed: bad receipt");
  const { output } = await submit("trace", "good");
  expect(output).toContain("not verified");
  await expect(submit("trace", "")).rejects.toThrow("wrote no regular file or directory to {output}");
  await expect(submit("other", "good")).rejects.toThrow("needs the file trace");
  const [taskId = ""] = /[0-9a-f-]{36}/.exec(output) ?? [];
  const saved = await troika("proof", taskId, "--out", join(directory, "receipt.bin"));
  expect(saved.output + saved.errors).toContain("hasn't verified");
  expect(readFileSync(join(directory, "receipt.bin"), "utf8")).toBe("elf good");
  expect((await troika("tasks", "--circuit", "stark")).output).toContain("completed, not verified");
});

test("a restarted pool finishes an interrupted result upload without proving the task again", async () => {
  await client.circuits.put("reverse", { system: "external" });
  const reverse = vi.fn<Produce>(async ({ files, output = "" }) =>
    writeFileSync(output, readFileSync(files?.data ?? "").reverse()),
  );
  const pool = {
    url: cluster.url,
    token: "gpu",
    circuits: { reverse },
    artifacts_dir: join(directory, "library"),
    log: () => undefined,
    drain_ms: 0,
  };
  const bytes = seededBytes("data", 100_000);
  const { task_id } = await client.tasks.submit("reverse", {
    files: { data: await client.files.upload(bytes) },
  });
  const [first, second] = [new AbortController(), new AbortController()];
  const cut: typeof fetch = async (url, init) => {
    if (init?.method !== "PUT") return fetch(url, init);
    first.abort();
    throw new Error("cut");
  };
  await runPool({ ...pool, fetch: cut, signal: first.signal });
  expect(globSync("library/spool/*.output", { cwd: directory })).toHaveLength(1);
  const running = runPool({ ...pool, signal: second.signal });
  const { file_id } = (await client.tasks.wait(task_id)).proof as StoredFile;
  second.abort();
  await running;
  expect(reverse).toHaveBeenCalledOnce();
  expect(await hashOfStored(client, file_id)).toBe(sha256Of(bytes.toReversed()));
  await client.tasks.delete(task_id);
  await eventually("the result is deleted", () => isDeleted(file_id));
});

const flipByte = (path: string) =>
  writeFileSync(
    path,
    readFileSync(path).map((byte, at) => byte ^ +(at === 9)),
  );
test.concurrent.for([
  { when: "before", kind: "file", damage: flipByte },
  { when: "before", kind: "sealed file", damage: (path: string) => truncateSync(path, 10) },
  { when: "before", kind: "directory", damage: (path: string) => rmSync(join(path, "b")) },
  { when: "after", kind: "file", damage: (path: string) => truncateSync(path, 10) },
  { when: "before", kind: "deleted file", damage: (path: string) => rmSync(path) },
  { when: "after", kind: "sealed file", damage: flipByte },
  { when: "after", kind: "directory", damage: (path: string) => flipByte(join(path, "a")) },
])(
  "a $kind that is damaged in the spool is proved again, $when a restart",
  async ({ when, kind, damage }) => {
    const home = mkdtempSync(join(directory, "spooled-"));
    const name = basename(home).toLowerCase();
    await client.circuits.put(name, { system: "external" });
    let proofs = 0;
    const produce: Produce = async ({ output = "" }) => {
      proofs++;
      if (kind !== "directory") return writeFileSync(output, seededBytes(name, 3_000));
      mkdirSync(output);
      for (const file of ["a", "b"]) writeFileSync(join(output, file), seededBytes(name, 3_000));
    };
    const { identity, recipient } = await newIdentity();
    writeFileSync(join(home, "identity"), identity, { mode: 0o600 });
    const body =
      kind === "sealed file" ? await seal(name, {}, { recipient, result_to: recipient }) : { input: {} };
    const { task_id } = await client.tasks.submit(name, { ...body, max_attempts: 1 });

    let isDamaged = false;
    function damageResult(): void {
      damage(globSync(join(home, "spool/*.output"))[0] ?? "");
      isDamaged = true;
    }
    const [first, second] = [new AbortController(), new AbortController()];
    let latest = "";
    /** Rejects uploads until the spooled result has been damaged. */
    const interrupt: typeof fetch = async (url, init) => {
      if (!String(url).endsWith("/api/v1/files")) return fetch(url, init);
      latest = JSON.parse(String(init?.body)).sha256;
      if (isDamaged) return fetch(url, init);
      if (when === "after") first.abort();
      else damageResult();
      return Response.json({ code: "no-file-store", detail: "", retryable: false }, { status: 503 });
    };
    const logged: string[] = [];
    const pool = {
      url: cluster.url,
      token: "gpu",
      worker_id: name,
      circuits: { [name]: produce },
      artifacts_dir: home,
      identity_file: join(home, "identity"),
      fetch: interrupt,
      log: (message: string) => void logged.push(message),
      drain_ms: 0,
    };
    if (when === "after") {
      await runPool({ ...pool, signal: first.signal });
      damageResult();
    }
    const running = runPool({ ...pool, signal: second.signal });
    const task = await client.tasks.wait(task_id).finally(() => second.abort());
    await running;
    expect(proofs).toBe(2);
    expect(await hashOfStored(client, (task.proof as StoredFile).file_id)).toBe(latest);
    expect(logged.join()).toContain("damaged in the spool");
    expect(globSync(join(home, "spool/*.{json,output}"))).toEqual([]);
  },
);

test("examples/aggregation: a tree finishes after its submitter has exited, and another pool verifies it", async () => {
  const taskId = (await runExample("aggregation/submit.mjs")).trim();
  expect((await runExample("aggregation/submit.mjs")).trim()).toBe(taskId);
  const { output } = await troika("tasks", taskId);
  expect(output).toMatch(
    /└ \S+ +blocked +sum-aggregate +proof\n +├ \S+ +blocked +sum-aggregate +part-0\n +│ ├ \S+ +waiting/,
  );
  const PROVERS_FILE = examplePath("aggregation/provers.json");
  await startPool("gpu", { CIRCUITS: "sum-range,sum-aggregate", PROVERS_FILE });
  await startPool("cpu", { CIRCUITS: "sum-verify", PROVERS_FILE });
  const { proof, worker_id } = await client.tasks.wait(taskId);
  expect(worker_id).toBe("cpu.sum-verify");
  expect((proof as StoredFile).sha256).toBe(sha256Of('{"valid":true,"from":0,"to":1000,"sum":332833500}'));
});

test("submit --after passes the parent's verified proof to the prover as JSON, and invalid parents are rejected", async () => {
  await client.circuits.put("copy", { system: "external" });
  const run = ["cp", "{file:inner}", "{output}"];
  await startPool("gpu", {
    CIRCUITS: "preimage,copy",
    PROVERS_FILE: written("copy.json", { circuits: { copy: { run } } }),
  });
  const { task_id } = await client.tasks.submit("preimage", { preimage: ["1", "2"] });
  const child = JSON.parse((await troika("submit", "copy", "--after", `inner=${task_id}`, "--json")).output);
  await client.files.download(child.proof.file_id, join(directory, "inner.json"));
  const { proof, public_inputs } = await client.tasks.get(task_id);
  expect(JSON.parse(readFileSync(join(directory, "inner.json"), "utf8"))).toEqual({
    task_id,
    circuit: "preimage",
    proof,
    public_inputs,
  });

  const after = { inner: task_id };
  const usual = await cluster.post("/api/v1/tasks/copy", { after }, { authorization: "Bearer root" });
  expect(usual.body).toMatchObject({ status: "cached", task_id: child.task_id });
  const files = { inner: { url: "https://example.com/inner", sha256: "0".repeat(64), bytes: 1 } };
  for (const [circuit, body, message] of [
    ["preimage", { preimage: ["1", "2"], after }, "only for registered circuits"],
    ["copy", { after, files }, "has the same name as an entry in files"],
    ["copy", { after: { "../up": task_id } }, "must be a name"],
    ["copy", { after: { inner: crypto.randomUUID() } }, "after.inner: task"],
    ["copy", { after, newer: true }, "newer is unknown"],
  ] as const)
    await expect(client.tasks.submit(circuit, body)).rejects.toThrow(message);
});

test("a witness-only circuit works with built-in and command provers, and rejects tasks without a witness", async () => {
  const { wasm, zkey, recorded } = circuitFiles("mul");
  const witness = join(directory, "mul.wtns");
  await wtns.calculate({ p: 2, s: 3 }, wasm, witness);
  const add = (name: string, ...flags: string[]) => troika("circuits", "add", name, "--zkey", zkey, ...flags);
  await expect(add("forgotten")).rejects.toThrow("--wasm is missing");
  await expect(add("outputs")).rejects.toThrow("list its public inputs with --public");
  await add("outputs", "--unchecked");
  expect(await client.circuits.get("outputs")).toMatchObject({ witness_only: true });
  await expect(add("bound", "--public", "p", "--context", "p")).rejects.toThrow("--context needs --wasm");
  const { output: added } = await add("only-threads", "--public", "p", "--try", witness);
  expect(added).toMatch(/was proved and verified.*--file witness=/s);
  await add("only-command", "--public", "p");
  await expect(add("only-command", "--public", "p", "--wasm", wasm)).rejects.toThrow("use a new name");

  const shown = await client.circuits.get("only-threads");
  if (shown.source !== "registered") expect.unreachable();
  const { system, verifying_key, signals } = shown;
  const key = { file_id: shown.artifacts?.zkey?.file_id };
  const put = (name: string, more: object) =>
    client.circuits.put(name, { system, verifying_key, signals, artifacts: { zkey: key }, ...more } as never);
  await expect(put("only-threads", {})).rejects.toMatchObject({ code: "circuit-exists" });
  for (const artifacts of [{}, { zkey: key, wasm: key }])
    await expect(put("never", { witness_only: true, artifacts })).rejects.toThrow(
      "zkey artifact and no wasm",
    );
  // Without `witness_only`, a circuit that has no wasm is left to command provers, and its tasks don't need a
  // witness.
  await put("unmarked", {});
  await client.tasks.cancel((await client.tasks.submit("unmarked", { input: { p: 2, s: 3 } })).task_id);

  const run = ["sh", "-c", 'cmp "$0" "$1" && cat "$2"', "{witness}", witness, recorded];
  await startPool("gpu", {
    CIRCUITS: "only-threads,only-command,unmarked",
    PROVERS_FILE: written("only.json", { circuits: { "only-command": { run } } }),
  });
  for (const name of ["only-threads", "only-command"]) {
    const submit = (input: string) => troika("submit", name, input, "--file", `witness=${witness}`, "--json");
    const { output } = await submit('{"p":2}');
    expect(JSON.parse(output)).toMatchObject({ status: "completed", public_inputs: ["6", "2"] });
    await expect(submit('{"p":3}')).rejects.toThrow("signal p differs from");
    // This witness is stale, and would prove that 2 × 5 is 6.
    await expect(submit('{"p":2,"s":5}')).rejects.toThrow(/invalid-input: input.s would be ignored/);
    const secret = `input=${written("stale.json", '{"s":5}')}`;
    await expect(
      troika("submit", name, '{"p":2}', "--file", `witness=${witness}`, "--file", secret),
    ).rejects.toThrow(/invalid-input: files.input would be ignored/);
    await expect(troika("submit", name, '{"p":2,"s":3}')).rejects.toThrow("add --file witness=");
    const input = { p: 2, s: 3 };
    await expect(client.tasks.submit(name, { input })).rejects.toThrow("files.witness is missing");
    const { items } = await client.tasks.batch([{ circuit: name, input }]);
    expect(JSON.stringify(items)).toContain("files.witness is missing");
  }
  expect((await client.workers.get("gpu")).circuits).toEqual(["only-threads"]);
});

test("a witness-only circuit rejects a sealed task without a witness", async () => {
  await troika("circuits", "add", "only-sealed", "--zkey", circuitFiles("mul").zkey, "--public", "p");
  const recipient = (await troika("key", join(directory, "only.key"))).output.trim();
  const body = await seal("only-sealed", { input: { p: 2, s: 3 } }, { recipient, public: ["p"] });
  await expect(client.tasks.submit("only-sealed", body)).rejects.toThrow("files.witness is missing");
  const files = { witness: await client.files.upload(written("sealed.wtns", "ciphertext")) };
  const byHand = { ...structuredClone(body), files };
  await client.tasks.cancel((await client.tasks.submit("only-sealed", byHand)).task_id);
});

test("circuits add --try shows each signal's value, so that a wrong order can be caught before registering", async () => {
  const { wasm, zkey } = circuitFiles("bus");
  const witness = join(directory, "bus.wtns");
  await wtns.calculate({ p: [11, 22], s: 3 }, wasm, witness);
  // Copy the key to a directory without its `.sym` file. Otherwise, the command would use that file to detect
  // the wrong signal order, and reject it.
  const lone = join(directory, "lone.zkey");
  writeFileSync(lone, readFileSync(zkey));
  const add = (...flags: string[]) =>
    troika("circuits", "add", "order", "--zkey", lone, "--public", "p.y,p.x", "--dry-run", ...flags);
  expect((await add("--try", witness)).output).toMatch(/p.y = 11\n +p.x = 22\nCompare .*--native-witness/s);
  const { output } = await add("--try", witness, "--native-witness", "--context", "p.x", "--json");
  expect(JSON.parse(output).tried.at(-1)).toMatchObject({ name: "p.x", values: ["22"] });
  expect(JSON.parse(output)).not.toHaveProperty("witness_only");
  await expect(add("--native-witness", "--try", "input.json")).rejects.toThrow("--try needs a witness");
  await expect(client.circuits.get("order")).rejects.toMatchObject({ code: "circuit-unknown" });
});

test("the pool doesn't recheck an invalid witness with snarkjs if doing so would exceed MEMORY_GB", async () => {
  const { wasm, zkey } = circuitFiles("mul");
  const witness = join(directory, "wrong.wtns");
  await wtns.calculate({ p: 2, s: 3 }, wasm, witness);
  writeFileSync(witness, Buffer.concat([readFileSync(witness).subarray(0, -32), Buffer.alloc(32)]));
  await troika("circuits", "add", "tight", "--zkey", zkey, "--public", "p");
  await startPool("gpu", { CIRCUITS: "tight", MEMORY_GB: "0.1" });
  await expect(
    troika("submit", "tight", '{"p":2}', "--file", `witness=${witness}`, "--max-attempts", "1"),
  ).rejects.toThrow(/no-proof: .*To confirm that with snarkjs.*MEMORY_GB/);
});
