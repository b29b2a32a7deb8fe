/**
 * Tests requests as Rust, Go and Python serialize them. Numbers must reach the prover without losing
 * precision, and `null` must be treated like an omitted field.
 */
import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { type Client, createClient, ExactNumber } from "../../src/client/index.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { type ProofRequest, runPool } from "../../worker-sim/pool/library.ts";
import { PoolMetrics } from "../../worker-sim/pool/metrics.ts";
import { createPool } from "../../worker-sim/pool/pool.ts";
import { troika } from "../cli/in-process.ts";
import { exactValueOf, jsonTexts } from "../support/json-texts.ts";
import fc from "../support/properties.ts";
import { type Cluster, eventually, ready, startCluster, startClusterForTest } from "./harness.ts";

const BATCH = "/api/v1/tasks/batch";
const FILE = { url: "https://files.example/trace", bytes: 1, sha256: "2d".repeat(32) };

const directory = mkdtempSync(join(tmpdir(), "troika-languages-"));
let cluster: Cluster;
const client = (): Client => createClient({ url: cluster.url });
const submit = (circuit: string, body: unknown) => cluster.post(`/api/v1/tasks/${circuit}`, body);

beforeAll(async () => {
  cluster = await startCluster({ variables: { BENCH: "on" } });
  await ready(cluster);
  for (const name of ["copy", "function", "raw"]) await client().circuits.put(name, { system: "external" });
  await client().circuits.put("program", {
    system: "risc0",
    image_id: `0x${"11".repeat(32)}`,
    versions: ["3.1"],
  });
});
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
});

/** Runs the tasks on a real pool, and returns the `input.json` that the prover command received for each. */
async function inputFiles(url: string, taskIds: readonly string[]): Promise<readonly string[]> {
  const own = createClient({ url });
  const file = join(directory, "provers.json");
  writeFileSync(
    file,
    JSON.stringify({ circuits: { copy: { run: ["cp", "{input}", "{output}"], slots: 4 } } }),
  );
  const variables = { CONCURRENCY: "1", ARTIFACTS_DIR: join(directory, "cache"), PROVERS_FILE: file };
  const pool = await createPool({
    configuration: readPoolConfiguration(variables),
    client: own,
    metrics: new PoolMetrics(),
    log: () => undefined,
    env: process.env,
  });
  const ended = pool.run();
  try {
    const texts: string[] = [];
    for (const taskId of taskIds) {
      const { proof } = await own.tasks.wait(taskId);
      await own.files.download((proof as { file_id: string }).file_id, join(directory, taskId));
      texts.push(readFileSync(join(directory, taskId), "utf8"));
    }
    return texts;
  } finally {
    pool.drain();
    await ended;
  }
}

describe("numbers", () => {
  test("random inputs reach the prover unchanged, after a restart and after an import", async (context) => {
    const large = `[${Array.from({ length: 5_000 }, (_, n) => 2n ** 64n + BigInt(n))}]`;
    const values = [
      ...(await fc.sample(fc.array(jsonTexts.value, { minLength: 12, maxLength: 12 }), { numRuns: 11 })),
      [large],
    ];
    const texts = values.map((list, n) => `{"n":${n},"values":[${list}]}`);
    const items = texts.slice(4, 8).map((text) => `{"circuit":"copy","input":${text}}`);
    const ids: string[] = [];
    for (const text of texts.slice(0, 4))
      ids.push(String((await submit("copy", `{"input":${text}}`)).body.task_id));
    const batch = await cluster.post<{ items: { task_id: string }[] }>(BATCH, `{"items":[${items}]}`);
    ids.push(...batch.body.items.map(({ task_id }) => task_id));
    // After the restart, the tasks above are loaded from the checkpoint, and those below are replayed from
    // the log.
    await client().cluster.checkpoint();
    for (const text of texts.slice(8)) {
      const { output } = await troika("submit", "copy", text, "--no-wait", "--json", "--url", cluster.url);
      ids.push(JSON.parse(output).task_id);
    }
    await cluster.restart();
    await ready(cluster);
    const restored = await startClusterForTest(context, { variables: { REPLICAS: "1" } });
    await createClient({ url: restored.url }).cluster.import(client().cluster.export());

    for (const { url } of [cluster, restored])
      expect((await inputFiles(url, ids)).map(exactValueOf)).toEqual(texts.map(exactValueOf));
  });

  test("large numbers that differ only in their last digit create separate tasks, and reach an HTTP worker intact", async () => {
    const inputs = ['{"wei":1234567890123456789}', '{"wei":1234567890123456790}'];
    for (const input of inputs) expect((await submit("raw", `{"input":${input}}`)).status).toBe(202);
    const again = await client().tasks.submit("raw", {
      input: { wei: new ExactNumber("1234567890123456789") },
    });
    expect(again.status).toBe("cached");
    const circuits = [{ name: "raw", vk_hash: (await client().circuits.get("raw")).vk_hash }];
    const worker = { worker_id: "raw", boot_id: "1", max_concurrent_tasks: 2, capabilities: ["files"] };
    await client().workers.register({ ...worker, circuits });
    const { text } = await cluster.post("/api/v1/workers/raw/pull", { boot_id: "1", max: 2, wait: 5 });
    for (const input of inputs) expect(text).toContain(`"input":${input}`);
  });

  test("an input whose numbers fit in doubles has the same content hash as in earlier releases", async () => {
    const { body } = await submit("program", '{"input":{"rate":1.10,"big":1234567890123456800,"e":1e3}}');
    const content = 'program\n{"input":{"big":1234567890123456800,"e":1000,"rate":1.1}}';
    const lines = (await (await cluster.fetch("/api/v1/cluster/export")).text()).split("\n");
    expect(lines.find((line) => line.includes(String(body.task_id)))).toContain(
      createHash("sha256").update(content).digest("hex"),
    );
  });

  test("a prover function receives large integers as BigInts, and long fractions as ExactNumbers", async () => {
    const input = `{"max":18446744073709551615,"round":10000000000000000000,"small":7,"ether":1.000000000000000001,"rate":0.10000000000000001,"mass":1e+21}`;
    const { body } = await submit("function", `{"input":${input}}`);
    const seen: ProofRequest[] = [];
    const stop = new AbortController();
    const prove = async (request: ProofRequest): Promise<void> => {
      seen.push(request);
      await writeFile(String(request.output), "result");
    };
    const ended = runPool({
      ...{
        url: cluster.url,
        signal: stop.signal,
        artifacts_dir: join(directory, "functions"),
      },
      circuits: { function: prove },
      log: () => {},
    });
    await client().tasks.wait(String(body.task_id));
    stop.abort();
    await ended;
    const numbers = { max: 2n ** 64n - 1n, round: 10n ** 19n };
    const ether = new ExactNumber("1.000000000000000001");
    expect(seen).toMatchObject([
      { input: { ...numbers, small: 7, ether, rate: 0.1, mass: 1e21 }, input_json: input },
    ]);
  });

  test("a lease's input has an ExactNumber for each number that a double can't hold", async () => {
    const { vk_hash } = await client().circuits.put("leased", { system: "external" });
    const input = '{"max":18446744073709551615,"ether":1.000000000000000001,"rate":0.10000000000000001}';
    await submit("leased", `{"input":${input}}`);
    const worker = { worker_id: "own", boot_id: "1", max_concurrent_tasks: 1, capabilities: ["files"] };
    await client().workers.register({ ...worker, circuits: [{ name: "leased", vk_hash }] });
    const [lease] = await client().workers.pull("own", { boot_id: "1", wait: 5 });
    expect(lease?.input_json).toBe(input);
    expect(lease?.input).toStrictEqual({
      max: new ExactNumber("18446744073709551615"),
      ether: new ExactNumber("1.000000000000000001"),
      rate: 0.1,
    });
  });

  test("an input that is a large number instead of an object is rejected", async () => {
    expect((await submit("program", '{"input":1e400}')).body.detail).toContain("input must be an object");
  });
});

describe("null", () => {
  test("is treated as omitted in an optional field, but as a value inside an input", async () => {
    const first = await submit("program", { input: { block: 7 }, expect: { prefix: "0x01" } });
    const nulls = { priority: null, tags: null, deadline: null, files: null, requires: null };
    const task = { input: { block: 7 }, expect: { prefix: "0x01", sha256: null }, ...nulls };
    expect((await submit("program", task)).body).toMatchObject({ task_id: first.body.task_id });
    const items = [
      { circuit: "program", ...task },
      { circuit: "program", ...task, input: { block: 7, parent: null } },
      { circuit: "program", input: null, expect: null, files: { trace: { ...FILE, file_id: null } } },
      { circuit: "merkle", input: { leaves: ["1"], leaf_index: null } },
      { circuit: "program", input: null },
    ];
    expect((await cluster.post(BATCH, { items })).body.items).toMatchObject([
      ...["cached", "pending", "pending", "pending"].map((status) => ({ status })),
      { problem: { status: 400 } },
    ]);
  });

  test("is accepted in a circuit definition", async () => {
    const body = JSON.stringify({ system: "external", artifacts: null, max_runtime_ms: null });
    expect((await cluster.json("/api/v1/circuits/nulls", { method: "PUT", body })).status).toBe(201);
  });

  test.each([{ filter: { circuit: "program", tag: null } }, { dry_run: null }, { expected_count: null }])(
    "is refused in the bulk request %j",
    async (fields) => {
      const request = { action: "cancel", filter: { circuit: "program" }, ...fields };
      expect((await cluster.post("/api/v1/tasks/bulk", request)).status).toBe(400);
    },
  );
});

describe("a mistake that would go unnoticed", () => {
  const refusal = async (circuit: string, task: object) => (await submit(circuit, task)).body.detail;

  test("an empty prefix is refused, but an empty output can be expected", async () => {
    expect(await refusal("program", { input: {}, expect: { prefix: "0x" } })).toContain(
      "expect.prefix is empty",
    );
    expect((await submit("program", { input: {}, expect: { equals: "0x" } })).status).toBe(202);
  });

  test.each(["program", "raw"])("%s refuses a request in the place of its input", async (circuit) => {
    const condition = { prefix: "0x01" };
    for (const input of [
      { input: { block: 1 }, expect: condition },
      { expect: condition },
      { n: 1, expect: condition },
      { tags: ["u"], expect: condition },
    ])
      expect(await refusal(circuit, { input })).toContain("input.expect would be passed to the prover");
    for (const input of [{ input: { block: 1 } }, { input: {}, expect: { total: 3 } }])
      expect((await submit(circuit, { input })).status).toBe(202);
  });

  test("half an emoji is refused in a name or tag, but a bulk filter can still find an old one", async () => {
    const half = "ann 😀".slice(0, -1);
    expect(await refusal("raw", { input: {}, name: half })).toContain("name contains half of a character");
    expect(await refusal("raw", { input: {}, tags: [half] })).toContain(
      "tags[0] contains half of a character",
    );
    const request = { action: "cancel", dry_run: true, filter: { name: half, tag: half } };
    expect((await cluster.post("/api/v1/tasks/bulk", request)).status).toBe(200);
  });

  test("an empty status and an unescaped + are named as the cause", async () => {
    for (const status of ["", []]) {
      const { body } = await cluster.post("/api/v1/tasks/bulk", { action: "cancel", filter: { status } });
      expect(body.detail).toMatch(/^filter.status must (be one of blocked|have at least 1)/);
    }
    const { body } = await cluster.json("/api/v1/tasks?created_after=2027-01-31T12:00:00+01:00");
    expect(body).toHaveProperty("detail", expect.stringContaining("write + as %2B"));
  });

  test("an upload with another file's hash doesn't return that file", async () => {
    const { files } = client();
    const [first, second] = [Buffer.from("witness 1"), Buffer.from("witness 2")];
    const { sha256, file_id } = await files.upload(first);
    await expect(files.upload(second, { sha256 })).rejects.toMatchObject({ code: "hash-mismatch" });

    const blob = new Blob([first]);
    const reads = vi.spyOn(blob, "slice");
    for (const _ of [1, 2]) expect(await files.upload(blob, { sha256 })).toMatchObject({ file_id });
    expect(reads).toHaveBeenCalledTimes(1);
  });
});

describe("clients that use one struct for all requests", () => {
  const empty = { expect: {}, sealed: null, files: {}, after: {}, tags: null };

  test.each([
    ["raw", { block: 1 }],
    ["program", { block: 1 }],
    ["merkle", { leaves: ["c"] }],
  ])("%s accepts and ignores a redundant circuit name and empty fields", async (circuit, input) => {
    const { task_id } = (await submit(circuit, { input, delay_ms: 3_600_000 })).body;
    const task = { circuit, input, ...empty };
    expect((await submit(circuit, task)).body).toMatchObject({ status: "cached", task_id });
    expect((await submit("batch", { items: [task] })).body.items).toMatchObject([{ task_id }]);
  });

  test("a mismatched circuit in the body or an uncheckable `expect` isn't silently accepted", async () => {
    const task = { circuit: "raw", input: { block: 2 } };
    expect((await submit("program", task)).body.detail).toContain("does not match the circuit in the URL");
    expect((await submit("raw", { ...task, expect: { prefix: "0x01" } })).status).toBe(400);
  });

  test("the response to a completed upload can be used as a file reference", async () => {
    const { file_id } = await client().files.upload(new Uint8Array([1]));
    const { body: trace } = await cluster.post(`/api/v1/files/${file_id}/complete`, "");
    expect((await submit("program", { files: { trace } })).status).toBe(202);
  });
});

test("a validation error shows an example of the expected object", async () => {
  const worker = { worker_id: "shown", boot_id: "1", max_concurrent_tasks: 1, circuits: ["raw"] };
  const responses = [
    await submit("raw", { files: { t: "5d2c" } }),
    await submit("raw", { files: ["5d2c"] }),
    await submit("raw", { after: [crypto.randomUUID()] }),
    await cluster.post("/api/v1/workers", worker),
  ];
  expect(responses.map(({ body }) => body.detail)).toEqual([
    'files.t must be an object like {"file_id": "…"}',
    'files must be an object like {"NAME": {"file_id": "…"}}',
    'after must be an object like {"NAME": "…"}',
    'circuits[0] must be an object like {"name": "…", "vk_hash": "…"}',
  ]);
});

test("a worker is told which capability it lacks", async () => {
  const { vk_hash } = await client().circuits.get("raw");
  const circuits = ["raw", "rav"].map((name) => ({ name, vk_hash }));
  const worker = { worker_id: "unable", boot_id: "1", max_concurrent_tasks: 1, circuits };
  expect((await cluster.post("/api/v1/workers", worker)).body.warnings).toEqual([
    expect.stringMatching(/raw: the worker's capabilities don't include "files"$/),
    expect.stringMatching(/rav: there is no such circuit$/),
  ]);
});

test("responses match the OpenAPI document", async () => {
  const { paths } = JSON.parse((await cluster.json("/openapi.json")).text);
  await client().circuits.put("brief", { system: "external" });
  const { task_id } = await client().tasks.submit("brief", { input: {} });
  await client().tasks.cancel(task_id);
  await client().circuits.retire("brief");
  const { status, body } = await cluster.post(`/api/v1/tasks/${task_id}/retry`, "");
  expect(paths["/api/v1/tasks/{task_id}/retry"].post.responses[status].description).toContain(body.code);
  expect((await cluster.json(`/api/v1/operations?after=${Number.MAX_SAFE_INTEGER}`)).status).toBe(200);
  expect(paths["/api/v1/files/{file_id}/release"].post.requestBody.required).toBe(false);
});

test("a built-in circuit also accepts its fields wrapped in `input`", async () => {
  const flat = await submit("merkle", { leaves: ["a", "b"], leaf_index: 1 });
  const wrapped = await submit("merkle", { input: { leaves: ["a", "b"], leaf_index: 1 }, priority: 1 });
  expect(wrapped.body).toMatchObject({ status: "cached", task_id: flat.body.task_id });
  expect(wrapped.body).not.toHaveProperty("warnings");
  expect((await submit("merkle", { input: { leaves: ["x"] } })).body.errors).toMatchObject([
    { pointer: "/input/leaves/0" },
  ]);
});

test.each([
  ["program", { input: { chain: 1 }, file: { trace: FILE } }, "files"],
  ["program", { inputs: { chain: 1 }, files: { trace: FILE } }, "input"],
  ["merkle", { input: { leaves: ["a", "b"], leafIndex: 1 } }, "leaf_index"],
])("a %s task with %j is rejected with a suggestion", async (circuit, task, meant) => {
  const refusal = { status: 400, detail: expect.stringContaining(`did you mean ${meant}?`) };
  expect((await submit(circuit, task)).body).toMatchObject(refusal);
  expect((await cluster.post(BATCH, { items: [{ circuit, ...task }] })).body.items).toMatchObject([
    { problem: refusal },
  ]);
});

test("a worker may send nulls, is warned about a wrong vk_hash, and can report a very long failure message", async () => {
  const { vk_hash } = await client().circuits.get("preimage");
  const { body: task } = await submit("preimage", { preimage: ["1", "2"] });
  const worker = { worker_id: "go", boot_id: "1", max_concurrent_tasks: 1, labels: null, capabilities: null };
  const register = (vkHash: string) =>
    cluster.post("/api/v1/workers", { ...worker, circuits: [{ name: "preimage", vk_hash: vkHash }] });
  expect((await register(vk_hash.slice(0, 16))).body).toMatchObject({
    circuits: [],
    warnings: [
      expect.stringContaining(
        `preimage: the worker's vk_hash differs from the cluster's, which is ${vk_hash}`,
      ),
    ],
  });
  expect((await register(vk_hash)).body).not.toHaveProperty("warnings");
  const beat = (leases: unknown) => cluster.post("/api/v1/workers/go/heartbeat", { boot_id: "1", leases });
  expect((await beat(null)).body.leases).toEqual([]);
  const [lease] = await client().workers.pull("go", { boot_id: "1", wait: 5 });
  expect((await beat([{ lease_id: lease?.lease_id, progress: null }])).body.leases).toMatchObject([
    { directive: "continue" },
  ]);
  const message = `Traceback${"\n  File prover.py".repeat(30_000)}\nValueError: the reason`;
  const failure = { worker_id: "go", error_code: "failed", message, retryable: null, cause: null };
  expect((await cluster.post(`/api/v1/leases/${lease?.lease_id}/fail`, failure)).body.status).toBe("pending");
  expect((await client().tasks.get(String(task.task_id))).error).toMatch(/Traceback.* … .*the reason$/s);
});

test("an invalid informational field doesn't cause a heartbeat, failure report or proof to be rejected", async () => {
  const { vk_hash } = await client().circuits.get("noop");
  const { task_id } = await client().tasks.submit("noop", { data: "described" });
  const worker = { worker_id: "python", boot_id: "1" };
  await client().workers.register({
    ...worker,
    max_concurrent_tasks: 1,
    circuits: [{ name: "noop", vk_hash }],
  });
  const take = async () => (await client().workers.pull("python", { boot_id: "1", wait: 10 }))[0];
  const leaseId = (await take())?.lease_id;
  const beat = (fields: object) =>
    cluster.post("/api/v1/workers/python/heartbeat", {
      boot_id: "1",
      leases: [{ lease_id: leaseId, ...fields }],
    });
  for (const [fields, warning, progress] of [
    [{ progress: 1.0000001 }, "leases[0].progress must be at most 1, so leases[0].progress was corrected", 1],
    [{ progress: -1 }, "progress was corrected", 0],
    [{ progress: 50 }, "progress was corrected", 1],
    [{ progress: "50%" }, "progress was dropped", undefined],
    [{ phase: "witness", progress: 0.5 }, "phase was dropped", 0.5],
    [{ note: { text: "slow" }, progress: 0.25 }, "note was dropped", 0.25],
  ] as const) {
    const renewed = { leases: [{ directive: "continue" }], warnings: [expect.stringContaining(warning)] };
    expect((await beat(fields)).body).toMatchObject(renewed);
    if (progress !== undefined)
      await eventually("it is shown", async () => (await client().tasks.get(task_id)).progress === progress);
  }
  expect((await beat({ progress: 2, lease_id: 7 })).body.errors).toMatchObject([
    { pointer: "/leases/0/lease_id" },
  ]);

  const failure = { worker_id: "python", error_code: "<Out of GPU>", message: ["a"], cause: "gpu", lacks: 1 };
  const failed = await cluster.post(`/api/v1/leases/${leaseId}/fail`, failure);
  expect(failed.body).toMatchObject({ status: "pending", warnings: { length: 4 } });
  expect((await client().tasks.get(task_id)).error).toMatch(/^Out-of-GPU:/);

  const lease = await take();
  const proof = { worker_id: "python", proof: {}, public_inputs: lease?.public_inputs };
  const described = { duration_ms: -0.5, next: { max: "all" } };
  const completed = await cluster.post(`/api/v1/leases/${lease?.lease_id}/complete`, {
    ...proof,
    ...described,
  });
  expect(completed.body).toMatchObject({ status: "completed", warnings: { length: 2 } });
});

test("limits on the number of entries are checked before the entries are validated", async () => {
  const many = Array.from({ length: 20_001 }, (_, n) => [`f${n}`, {}] as const);
  const errorsOf = async (fields: object) => (await submit("program", { input: {}, ...fields })).body.errors;
  expect(await errorsOf({ files: Object.fromEntries(many) })).toEqual([
    { pointer: "/files", detail: "files must have at most 16 files" },
  ]);
  expect(await errorsOf(Object.fromEntries(many))).toMatchObject([{ pointer: "/f0" }]);
});
