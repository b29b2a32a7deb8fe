/** Checks, on a real cluster, that an error's `kind` tells a rejected input from a misconfiguration and an outage. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Client, createClient, ExactNumber } from "../../src/client/index.ts";
import { newIdentity, type Sealing, seal } from "../../src/client/sealed.ts";
import { startCluster, type TestCluster } from "../../testing/index.ts";
import { freePort } from "../support/ports.ts";

const { recipient } = await newIdentity();
const INPUT = { n: 6, a: 2, b: 3 };
let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ variables: { REPLICAS: "1" } });
  const path = "examples/worker/circuit/factors";
  await cluster.addCircuit("factors", { wasm: `${path}.wasm`, zkey: `${path}.zkey` });
}, 120_000);
afterAll(() => cluster.close());

const submit = (body: object, circuit = "factors", client: Client = cluster.client) =>
  client.tasks.submit(circuit, body);

async function sealChecked(input: object, sealing: Partial<Sealing> = {}) {
  const circuit = await cluster.client.circuits.get("factors", { inputs: true });
  return seal("factors", { input }, { recipient, public: ["n"], circuit, ...sealing });
}

test.for<[string, string, () => Promise<unknown>]>([
  ["a rounded number", "input", () => submit({ input: { ...INPUT, a: 2 ** 60 } })],
  ["a missing public input", "input", () => submit({ input: { a: 2, b: 3 } })],
  ["an oversized input", "input", () => submit({ input: { ...INPUT, a: "1".repeat(2 ** 20) } })],
  ["a built-in circuit's missing field", "input", () => submit({}, "preimage")],
  ["a built-in circuit's invalid field", "input", () => submit({ input: { preimage: 1 } }, "preimage")],
  [
    "NaN in a batch",
    "input",
    () => cluster.client.tasks.batch([{ circuit: "factors", input: { n: Number.NaN } }]),
  ],
  ["an invalid option", "usage", () => submit({ input: INPUT, priority: 1_000 })],
  ["a misspelled option", "usage", () => submit({ input: INPUT, priorty: 1 })],
  [
    "an invalid option beside flat fields",
    "usage",
    () => submit({ preimage: 1, priority: 1_000 }, "preimage"),
  ],
  ["an unknown circuit", "usage", () => submit({ input: INPUT }, "other")],
  [
    "a malformed token",
    "usage",
    () => submit({}, "factors", createClient({ url: cluster.url, token: "a\nb" })),
  ],
  ["an invalid recipient", "usage", () => sealChecked(INPUT, { recipient: "age1" })],
  [
    "a private input that is listed as public",
    "usage",
    async () => submit(await seal("factors", { input: INPUT }, { recipient, public: ["n", "a"] })),
  ],
  [
    "a cluster that is down",
    "outage",
    async () =>
      submit({}, "factors", createClient({ url: `http://127.0.0.1:${await freePort()}`, retry_for_ms: 0 })),
  ],
])("%s has the kind %s", async ([, kind, call]) => {
  await expect(call()).rejects.toMatchObject({ name: "ClientError", kind });
});

test.for<[object, string]>([
  [{ n: 6, a: 2 }, "input.b is missing"],
  [{ a: 2, b: 3 }, "input.n is missing"],
  [{ ...INPUT, b: [3, 4] }, "input.b needs 1 value, but has 2"],
  [{ ...INPUT, b: "secret" }, "input.b is not an integer: write it in decimal, or in hexadecimal with 0x"],
  [
    { ...INPUT, b: new ExactNumber("9".repeat(20)) },
    "input.b is 2^53 or larger, so pass it as a decimal string",
  ],
  [{ ...INPUT, c: 1 }, "input.c is not an input of factors"],
  [{ ...INPUT, memo: "hi" }, "input.memo is not an input of factors"],
])("given the circuit, seal rejects %j", async ([input, message]) => {
  await expect(sealChecked(input)).rejects.toMatchObject({ kind: "input", message });
});

test.for<[Partial<Sealing>, string]>([
  [{ public: [] }, "n is a public input of factors, so list it in public"],
  [{ public: ["n", "a"] }, "input.a is not a public signal"],
  [{ circuit: { name: "other" } }, "must be the result of circuits.get for factors"],
])("given the circuit, seal blames the program for %j", async ([sealing, message]) => {
  await expect(sealChecked(INPUT, sealing)).rejects.toMatchObject({
    kind: "usage",
    message: expect.stringContaining(message),
  });
});

test("seal accepts every form of a signal that circom does", async () => {
  expect(await submit(await sealChecked({ n: 6n, a: ["0x2"], b: true }))).toHaveProperty("task_id");
  const inputs = ["p[0].x", "p[0].y"].map((name) => ({ name, count: 1 }));
  for (const p of [[{ x: 1, y: 2 }], [1, 2]])
    await seal("bus", { input: { p } }, { recipient, circuit: { name: "bus", inputs } });
});

test("seal refuses a retired circuit as the cluster does, whatever the input", async () => {
  const path = "examples/worker/circuit/factors";
  await cluster.addCircuit("old", { wasm: `${path}.wasm`, zkey: `${path}.zkey` });
  await cluster.client.circuits.retire("old");
  const retired = { code: "circuit-retired", kind: "usage", retryable: false };
  await expect(submit({ input: INPUT }, "old")).rejects.toMatchObject(retired);
  const circuit = await cluster.client.circuits.get("old", { inputs: true });
  for (const input of [INPUT, {}, { n: Number.NaN }])
    await expect(seal("old", { input }, { recipient, public: ["n"], circuit })).rejects.toMatchObject(
      retired,
    );
});
