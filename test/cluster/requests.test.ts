/**
 * Tests that the cluster proves exactly what the user asked for. However a request is submitted, it must
 * either produce the same statement or be rejected.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { Problem } from "../../process/problem.ts";
import { parseExactJson } from "../../src/api/json-file.ts";
import { type OptionName, optionsWith } from "../../src/api/task-options.ts";
import { decryptText } from "../../src/client/age.ts";
import { type Client, ClientError, createClient } from "../../src/client/index.ts";
import { newIdentity, seal } from "../../src/client/sealed.ts";
import { ExactNumber, writeExactJson } from "../../src/util/exact-numbers.ts";
import { troika } from "../cli/in-process.ts";
import { gnarkVector } from "../proofs/gnark/vectors.ts";
import { recorded } from "../proofs/noir/recorded.ts";
import fc from "../support/properties.ts";
import { type Cluster, ready, startCluster } from "./harness.ts";

type Request = Record<string, unknown>;

const SECRET = "73105928461977";
const LARGE = "340282366920938463463374607431768211457";
const urlFile = (digit: number) => ({
  url: "https://example.com/a",
  sha256: String(digit).repeat(64),
  bytes: 1,
});

let cluster: Cluster;
let client: Client;
let key: Awaited<ReturnType<typeof newIdentity>>;
const parents: string[] = [];

beforeAll(async () => {
  const entry = new URL("../support/noir-worker.ts", import.meta.url);
  cluster = await startCluster({ variables: { REPLICAS: "1" } }, entry);
  await ready(cluster);
  client = createClient({ url: cluster.url });
  key = await newIdentity();
  const { verifying_key } = await client.circuits.get("preimage");
  const noir = recorded("evm").definition;
  const [a, n, b] = noir.abi.parameters;
  const pair = { kind: "array", length: 2, type: { kind: "field" } };
  const definitions = {
    circom: {
      system: "groth16",
      verifying_key,
      signals: [{ name: "digest" }, { name: "n", from: "input" }],
      artifacts: { wasm: urlFile(1), zkey: urlFile(2) },
    },
    noir,
    "noir-private": {
      ...noir,
      abi: {
        parameters: [a, { ...n, visibility: "private" }, b],
        return_type: { abi_type: pair, visibility: "public" },
      },
    },
    gnark: {
      system: "groth16",
      verifying_key: gnarkVector("0.16-groth16-plain").vk,
      signals: [{ name: "Root", from: "input" }, { name: "Tx.Amount", from: "input" }, { name: "Nullifier" }],
    },
    zkvm: { system: "risc0", image_id: `0x${"11".repeat(32)}` },
    external: { system: "external" },
  };
  for (const [name, definition] of Object.entries(definitions))
    await client.circuits.put(name, definition as never);
  for (const parent of [1, 2])
    parents.push((await client.tasks.submit("external", { input: { parent } })).task_id);
});
afterAll(() => cluster.stop());

function written(name: string, content: string): string {
  writeFileSync(join(cluster.directory, name), content);
  return join(cluster.directory, name);
}

const submit = (...args: readonly string[]) =>
  troika("submit", ...args, "--no-wait", "--json", "--url", cluster.url);
const submitted = async (...args: readonly string[]): Promise<string> =>
  JSON.parse((await submit(...args)).output).task_id;
const signalsOf = async (taskId: string) => (await client.tasks.get(taskId)).public_inputs;
const exported = async (): Promise<string> => (await cluster.fetch("/api/v1/cluster/export")).text();

async function recordsById(): Promise<ReadonlyMap<string, Request>> {
  const found = new Map<string, Request>();
  for (const line of (await exported()).trim().split("\n"))
    JSON.parse(line, (_, value) => {
      if (value?.content_hash !== undefined) found.set(value.task_id, value);
      return value;
    });
  return found;
}

describe("randomly generated requests", () => {
  const small = fc.nat(1_000);
  const number = fc.oneof(small, small.map(String));
  const large = fc.oneof(
    number,
    small.map((last) => new ExactNumber(`${LARGE}${last}`)),
  );
  const anything = fc.record(
    { block: large, input: fc.record({ chain: small }), key: fc.constant(SECRET) },
    { requiredKeys: ["block", "key"] },
  );
  const secret = fc.constant(SECRET);
  const SYSTEMS = {
    circom: {
      names: ["n"],
      input: fc.record({ n: number, salt: secret }),
      expect: fc.record({ digest: number }),
    },
    noir: {
      names: ["n"],
      input: fc.record({ n: number, a: secret, return: fc.constant(41) }),
      expect: fc.record({ return: fc.constant("41") }),
    },
    gnark: {
      names: ["Root", "Tx.Amount"],
      input: fc.record({ Root: large, Tx: fc.record({ Amount: large, Key: secret }) }),
      expect: fc.record({ Nullifier: large }),
    },
    zkvm: { names: [], input: anything, expect: fc.record({ prefix: fc.constantFrom("0x01", "0x02") }) },
    external: { names: [], input: anything, expect: fc.constant(undefined) },
  };
  type System = keyof typeof SYSTEMS;

  function requests(system: System): fc.Arbitrary<Request> {
    const { input, expect } = SYSTEMS[system];
    const often = <Value>(values: fc.Arbitrary<Value>) => fc.option(values, { nil: undefined, freq: 3 });
    const seldom = <Value>(values: fc.Arbitrary<Value>) =>
      fc.oneof(fc.constant(undefined), fc.constant(undefined), values);
    const options = {
      input,
      expect: often<unknown>(expect),
      files: seldom(fc.record({ data: fc.constantFrom(1, 2).map(urlFile) })),
      after: seldom(fc.record({ left: fc.constantFrom(...parents) })),
      // `SEALED_FORMS` covers sealing.
      sealed: fc.constant(undefined),
      // Sealed tasks can't have a name, so `task-names.test.ts` covers this option.
      name: fc.constant(undefined),
      priority: often(fc.integer({ min: -100, max: 100 })),
      max_attempts: often(fc.integer({ min: 1, max: 100 })),
      max_runtime_ms: often(fc.integer({ min: 1, max: 86_400_000 })),
      tags: often(fc.subarray(["a", "b c", "ü"], { minLength: 1 })),
      requires: often(fc.record({ size: fc.constantFrom("small", "large") })),
      delay_ms: often(fc.integer({ min: 1, max: 86_400_000 })),
      deadline: often(fc.constant("2999-01-01T00:00:00Z")),
    } satisfies Record<OptionName, unknown>;
    return fc.record(options).map((request) => parseExactJson(writeExactJson(request)));
  }

  const post = async (path: string, body: unknown) => (await cluster.post(path, writeExactJson(body))).body;
  const sealFlags = (system: System) => [
    ...["--seal", key.recipient],
    // List the entire `Tx` struct, as users do.
    ...(system === "gnark"
      ? ["--public", "Root,Tx"]
      : SYSTEMS[system].names.flatMap((name) => ["--public", name])),
  ];
  const sealedBody = (system: System, request: Request) =>
    seal(system, request, { recipient: key.recipient, public: SYSTEMS[system].names });

  async function each(system: System, request: Request, ...flags: readonly string[]): Promise<unknown> {
    const out = join(cluster.directory, crypto.randomUUID());
    await submit(system, "--each", written("inputs.jsonl", writeExactJson(request)), "--out", out, ...flags);
    return (await client.tasks.list({ circuit: system, limit: 1 })).items[0]?.task_id;
  }

  const CLEAR_FORMS: Record<string, (system: System, request: Request) => Promise<unknown>> = {
    alone: async (system, request) => (await post(`/api/v1/tasks/${system}`, request)).task_id,
    batch: async (circuit, request) =>
      Object((await post("/api/v1/tasks/batch", { items: [{ circuit, ...request }] })).items)[0].task_id,
    submit: (system, request) => submitted(system, writeExactJson(request)),
    each: (system, request) => each(system, request),
  };
  const SEALED_FORMS: typeof CLEAR_FORMS = {
    "seal()": async (system, request) =>
      (await client.tasks.submit(system, await sealedBody(system, request))).task_id,
    "submit --seal": (system, request) => submitted(system, writeExactJson(request), ...sealFlags(system)),
    "each --seal": (system, request) => each(system, request, ...sealFlags(system)),
  };

  /**
   * Returns the submitted task's ID, or undefined if it was rejected. Cancels the task, so that the next
   * submission isn't deduplicated against it.
   */
  async function taskOf(sending: Promise<unknown>): Promise<string | undefined> {
    const taskId = await sending.catch((error: unknown) =>
      error instanceof Problem || (error instanceof ClientError && error.code === "invalid-request")
        ? undefined
        : Promise.reject(error),
    );
    if (taskId !== undefined) await client.tasks.cancel(String(taskId));
    return taskId as string | undefined;
  }

  /**
   * Extracts the parts of a task to compare: the prover's input, the statement to prove, and the scheduling
   * options.
   */
  async function meaningOf(record: Request = {}): Promise<Request> {
    const { troika_envelope: envelope, input: clear } = Object(record.input);
    if (envelope !== undefined) expect(JSON.stringify(clear)).not.toContain(SECRET);
    const stored =
      envelope === undefined ? record.input : parseExactJson(await decryptText(envelope, key.identity)).input;
    const {
      public_inputs,
      expected_values,
      files,
      after,
      priority,
      max_attempts,
      max_runtime_ms,
      tags,
      requires,
      deadline,
    } = record;
    const delayMs = Number(record.not_before ?? record.created_at) - Number(record.created_at);
    const input = typeof stored === "string" ? stored : writeExactJson(stored);
    return {
      input,
      public_inputs,
      expected_values,
      files,
      after,
      priority,
      max_attempts,
      max_runtime_ms,
      tags,
      requires,
      deadline,
      delay_ms: delayMs,
    };
  }

  const renamed = (request: Request, from: string, to: string): Request =>
    Object.fromEntries(Object.entries(request).map(([name, value]) => [name === from ? to : name, value]));
  const misspellings = (name: string) => [
    name.charAt(0).toUpperCase() + name.slice(1),
    name.slice(0, -1),
    `${name}s`,
    name.replace(/(.)(.)$/, "$2$1"),
  ];
  const systems = Object.keys(SYSTEMS) as System[];

  test.each(systems)("%s: every submission method creates the same task", async (system) => {
    const same = fc.property(requests(system), async (request) => {
      const tasks = new Map<string, string | undefined>();
      for (const [form, send] of Object.entries({ ...CLEAR_FORMS, ...SEALED_FORMS }))
        tasks.set(form, await taskOf(send(system, request)));
      const records = await recordsById();
      const meant = await meaningOf(records.get(tasks.get("alone") ?? ""));
      expect(meant).toMatchObject({
        input: writeExactJson(request.input),
        priority: request.priority ?? 0,
        delay_ms: request.delay_ms ?? 0,
      });
      for (const [form, taskId] of tasks) {
        const isRefused = form in SEALED_FORMS && (request.files ?? request.after) !== undefined;
        expect([form, taskId && (await meaningOf(records.get(taskId)))]).toEqual([
          form,
          isRefused ? undefined : meant,
        ]);
      }
    });
    await fc.assert(same, { numRuns: 5 });
  });

  test.each(systems)(
    "%s: a request is rejected if it misspells a field that affects the result",
    async (system) => {
      const refused = fc.property(requests(system), fc.nat(3), async (request, nth) => {
        const { files: _, after: _a, ...sealable } = request;
        const whole = { after: { left: parents[0] }, files: { data: urlFile(1) }, ...request };
        for (const name of optionsWith("decides_result")) {
          const right: Request = name === "sealed" ? { ...(await sealedBody(system, sealable)) } : whole;
          if (right[name] === undefined) continue;
          const wrong = renamed(right, name, misspellings(name)[nth] ?? "");
          for (const [form, send] of Object.entries({ ...CLEAR_FORMS, ...SEALED_FORMS }))
            expect([name, form, await taskOf(send(system, wrong))]).toEqual([name, form, undefined]);
        }
      });
      await fc.assert(refused, { numRuns: 2 });
    },
  );

  test.each(systems)("%s: requests are deduplicated only if they have the same content", async (system) => {
    const apart = fc.property(requests(system), requests(system), async (first, second) => {
      const taskId = await CLEAR_FORMS.alone?.(system, first);
      for (const name of [...optionsWith("decides_result"), "priority"]) {
        const differs =
          name !== "priority" && writeExactJson([first[name]]) !== writeExactJson([second[name]]);
        const other = await CLEAR_FORMS.submit?.(system, { ...first, [name]: second[name] });
        expect([name, other !== taskId]).toEqual([name, differs]);
      }
    });
    await fc.assert(apart, { numRuns: 3 });
  });
});

describe("the return value of a Noir program", () => {
  const TOML = 'a = "17"\nb = "23"\nn = "391"\nreturn = 41\n';

  test("becomes a required public input when it is set in a sealed Prover.toml", async () => {
    const flags = ["--seal", key.recipient];
    expect(
      await signalsOf(await submitted("noir", `@${written("Prover.toml", TOML)}`, ...flags, "--public", "n")),
    ).toEqual(["391", "41"]);
    const onlyPrivate = written("Private.toml", TOML.replace("41", "[41, 42]"));
    expect(await signalsOf(await submitted("noir-private", `@${onlyPrivate}`, ...flags))).toEqual([
      "41",
      "42",
    ]);
  });

  test("isn't silently dropped from a sealed input that doesn't declare it public", async () => {
    const input = { a: SECRET, return: [41, 42] };
    const args = ["noir-private", JSON.stringify(input), "--seal", key.recipient];
    await expect(submit(...args)).rejects.toThrow("add --public return");
    expect(await signalsOf(await submitted(...args, "--public", "return"))).toEqual(["41", "42"]);
    for (const names of [undefined, []]) {
      const sealing = { recipient: key.recipient, public: names };
      const send = async (circuit: string) =>
        client.tasks.submit(circuit, await seal(circuit, { input }, sealing));
      await expect(send("noir-private")).rejects.toThrow('public: ["return"]');
      // Outside Noir, a field named `return` is an ordinary private input.
      expect((await seal("external", { input }, sealing)).input).toEqual({});
      expect(await send("external")).toMatchObject({ status: "pending" });
    }
  });

  test("becomes a required public input when it is set in an input file, sealed or not", async () => {
    const file = ["--file", `input=${written("Prover.toml", TOML)}`];
    for (const flags of [file, [...file, "--seal", key.recipient, "--public", "n"]])
      expect(await signalsOf(await submitted("noir", '{"n":391}', ...flags))).toEqual(["391", "41"]);
    const broken = `input=${written("Broken.toml", TOML.replaceAll("\n", "\r"))}`;
    await expect(submit("noir", '{"n":391}', "--file", broken)).rejects.toThrow(
      "return value, but is neither",
    );
    await expect(submit("noir", '{"n":391,"return":40}', ...file)).rejects.toThrow(
      "differs from input.return",
    );
  });
});

describe("a sealed task", () => {
  const HIDDEN = "55501234987";

  test("reveals only the public fields of a struct", async () => {
    const flags = ["--seal", key.recipient, "--public", "Root,Tx"];
    const taskId = await submitted(
      "gnark",
      JSON.stringify({ Root: 1, Tx: { Amount: 5, Key: HIDDEN } }),
      ...flags,
    );
    expect(await signalsOf(taskId)).toEqual(["1", "5", null]);
    expect(await exported()).not.toContain(HIDDEN);
    await expect(submit("gnark", JSON.stringify({ Root: 1, Tx: [5, HIDDEN] }), ...flags)).rejects.toThrow(
      "was not sent",
    );
  });

  test("isn't sent by the client library if a field declared public contains a secret", async () => {
    const bodies: string[] = [];
    const real = fetch;
    const spy = vi.spyOn(globalThis, "fetch").mockImplementation((url, init) => {
      bodies.push(String(init?.body));
      return real(url, init);
    });
    onTestFinished(() => spy.mockRestore());
    const { tasks } = createClient({ url: cluster.url });
    const sealed = (Tx: object, ...names: string[]) =>
      seal("gnark", { input: { Root: 1n, Tx } }, { recipient: key.recipient, public: ["Root", ...names] });
    for (const Tx of [{ Amount: 5, Key: HIDDEN }, [5, HIDDEN]]) {
      const body = await sealed(Tx, "Tx");
      await expect(tasks.submit("gnark", body)).rejects.toThrow("can't be submitted: input.Tx");
      await expect(tasks.batch([{ circuit: "gnark", ...body }])).rejects.toThrow(
        "can't be submitted: input.Tx",
      );
    }
    const { task_id } = await tasks.submit("gnark", await sealed({ Amount: 5, Key: HIDDEN }, "Tx.Amount"));
    await tasks.submit("gnark", await sealed({ Amount: 6 }, "Tx"));
    expect(bodies.map((body) => [body.includes("envelope"), body.includes(HIDDEN)])).toEqual([
      [false, false],
      [true, false],
      [true, false],
    ]);
    expect(await signalsOf(task_id)).toEqual(["1", "5", null]);
  });

  test.each([
    ["gnark", { Root: 1, Tx: { Amount: 5, Key: HIDDEN } }, "Tx.Key"],
    ["circom", { n: 1, salt: HIDDEN }, "salt"],
    ["noir", { n: 1, a: HIDDEN }, "a"],
    ["zkvm", { key: HIDDEN }, "key"],
    ["external", { key: HIDDEN }, "key"],
  ])(
    "is rejected if its cleartext input contains anything but public signals (%s)",
    async (circuit, input, name) => {
      // The client would refuse the original, so send a copy to the router.
      const { sealed } = structuredClone(await seal(circuit, { input }, { recipient: key.recipient }));
      await expect(client.tasks.submit(circuit, { input, sealed })).rejects.toThrow(
        `input.${name} is not a public signal`,
      );
    },
  );
});

test.each([
  ["external", { input: { n: 1 }, After: { left: "a task" } }, "mean after?"],
  ["external", { input: { n: 1 }, after: {}, Afetr: { left: "a task" } }, "mean after?"],
  ["external", { input: { n: 1 }, Input: { n: 2 } }, "mean input?"],
  ["external", { input: {}, Sealed: { Envelope: "…" } }, "mean sealed?"],
  ["merkle", { input: { leaves: ["1"] }, Sealed: { Envelope: "…" } }, "Sealed is unknown"],
  ["merkle", { input: { leaves: ["1", "2"] }, leafIndex: 1 }, "leafIndex is unknown"],
  ["external", { input: { go: 1 }, After: null }, "mean after?"],
])(
  "the %s circuit rejects %j, whether it is submitted alone or in a batch",
  async (circuit, body, reason) => {
    const refusal = { status: 400, detail: expect.stringContaining(reason) };
    expect((await cluster.post(`/api/v1/tasks/${circuit}`, body)).body).toMatchObject(refusal);
    expect((await client.tasks.batch([{ circuit, ...body }])).items).toMatchObject([{ problem: refusal }]);
  },
);

test("stray fields next to `input` are rejected, and the error suggests both possible fixes", async () => {
  const lines = '{"block":101,"input":{"chain":1}}\n{"block":102,"input":{"chain":1}}\n';
  const meanings =
    /has "block" next to "input".*write \{"input":\{"block":…,"input":…\}\}\. Otherwise, remove it/;
  await expect(submit("external", "--each", written("beside.jsonl", lines))).rejects.toThrow(meanings);
  await expect(submit("external", lines.split("\n")[0] ?? "")).rejects.toThrow(meanings);
});

test("a blank private signal is rejected at submission, also in a list, a sealed task or a file", async () => {
  await expect(client.tasks.submit("circom", { input: { n: 1, key: [1, " "] } })).rejects.toThrow(
    "input.key[1] is blank",
  );
  const file = written("blank.jsonl", '{"n":1,"salt":"5"}\n{"n":2,"salt":""}');
  await expect(submit("circom", "--each", file)).rejects.toThrow(/blank\.jsonl:2.*input\.salt is blank/s);
  await expect(
    submit("circom", '{"n":1,"nonce":""}', "--seal", key.recipient, "--public", "n"),
  ).rejects.toThrow("input.nonce is blank");
  await expect(
    submit("circom", '{"n":1}', "--file", `input=${written("private.json", '{"seed":""}')}`),
  ).rejects.toThrow("private.json, input.seed is blank");
});

test.each([
  ["list.json", '[\n  {\n    "limit": "1"\n  },\n  {\n    "limit": "],\\\\\\"{"\n  }\n]\n'],
  ["commas.jsonl", '{"limit":"1"},\n{"limit":"],\\\\\\"{"},\r\n'],
])("--each submits both inputs of %s", async (name, content) => {
  expect(JSON.parse((await submit("external", "--each", written(name, content))).output)).toMatchObject({
    submitted: 2,
  });
  for (const limit of ["1", '],\\"{'])
    expect(await client.tasks.submit("external", { input: { limit } })).toMatchObject({ status: "cached" });
});

test("--each rejects a CSV file with a one-line error that explains how to convert it", async () => {
  await expect(
    submit("external", "--each", written("sheet.csv", "\uFEFFlimit;balance\r\n1;100\r\n2;200\r\n")),
  ).rejects.toThrow(
    /^[^\n]*sheet\.csv looks like CSV[^\n]*mlr --icsv --ifs semicolon --ojsonl -S cat [^\n]*$/,
  );
});

test("gnark receives numbers above 2^53 at full precision, and may return public inputs in hexadecimal", async () => {
  const { vk, proof, public: witness } = gnarkVector("0.16-groth16-plain");
  const hex = (witness.slice(26).match(/.{64}/g) ?? []).map((word) => `0x${word}`);
  const decimals = hex.map((word) => BigInt(word).toString());
  const signals = [{ name: "X", from: "input" as const, count: 3 }];
  const { vk_hash } = await client.circuits.put("plain", {
    system: "groth16",
    verifying_key: vk,
    signals,
  } as never);
  const input = `{"X":[${decimals}],"Key":${LARGE}}`;
  const { body } = await cluster.post("/api/v1/tasks/plain", `{"input":${input}}`);
  await client.workers.register({
    worker_id: "go",
    boot_id: "1",
    max_concurrent_tasks: 1,
    circuits: [{ name: "plain", vk_hash }],
  });
  const [lease] = await client.workers.pull("go", { boot_id: "1", wait: body.task_id ? 5 : 0 });
  expect(lease).toMatchObject({ input_json: input, public_inputs: decimals });
  await client.workers.complete(lease?.lease_id ?? "", { worker_id: "go", proof, public_inputs: hex });
  expect(await client.tasks.get(String(body.task_id))).toMatchObject({
    status: "completed",
    public_inputs: decimals,
  });
  const verdict = await cluster.post("/api/v1/proofs/verify", {
    circuit: "plain",
    proof,
    public_inputs: hex,
  });
  expect(verdict.body).toMatchObject({ valid: true });
  // By contrast, a circom circuit rejects JSON numbers of 2^53 or more, because circom's tools would round
  // them.
  for (const request of [
    `{"input":{"n":1,"salt":${LARGE}}}`,
    `{"input":{"n":1},"expect":{"digest":${LARGE}}}`,
  ])
    expect((await cluster.post("/api/v1/tasks/circom", request)).body.detail).toContain("2^53 or larger");
});
