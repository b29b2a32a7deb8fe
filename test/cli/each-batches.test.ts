/** Counts the requests of `submit --each`, and tests what it does when a batch or a save fails. */
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, request as forward } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { newIdentity } from "../../src/client/sealed.ts";
import { recorded } from "../circuits/index.ts";
import { type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import { completeTasks, RECORDED_CIRCUIT, recordedInput } from "../support/recorded-prover.ts";
import { outcomeOf } from "./in-process.ts";

const BACKLOG = 1_100;
const { recipient } = await newIdentity();
let cluster: Cluster;
let client: Client;
beforeAll(async () => {
  cluster = await startCluster({ variables: { REPLICAS: "1", MAX_BACKLOG: String(BACKLOG) } });
  await ready(cluster);
  client = createClient({ url: cluster.url });
});
afterAll(() => cluster.stop());

const path = (name: string): string => join(cluster.directory, name);
const inputs = (count: number): object[] => Array.from({ length: count }, (_, nth) => recordedInput(nth));
const KINDS = {
  batch: /^POST \S+\/tasks\/batch$/,
  single: /^POST \S+\/tasks\/(?!batch)/,
  upload: /^PUT \S+\/parts\//,
  key: /file=verification_key/,
  download: /^GET \S+\/files\//,
  circuit: /^GET \S+\/circuits\/[^/?]+$/,
};
type Kind = keyof typeof KINDS;

/** Runs before the relay passes on a response, and returns true to drop it. */
type Hook = (kind: Kind | undefined) => Promise<unknown> | unknown;

/** Registers a circuit, and returns a function that runs `--each` for it through a relay that counts requests. */
async function setUp(name: string, lines: readonly object[], definition = RECORDED_CIRCUIT) {
  if (name !== "merkle") await client.circuits.put(name, definition);
  const filter = { circuit: name };
  onTestFinished(async () => {
    while ((await client.tasks.bulk({ action: "cancel", filter })).remaining > 0);
  });
  writeFileSync(path(`${name}.jsonl`), lines.map((line) => JSON.stringify(line)).join("\n"));
  async function each(flags: readonly string[], hook?: Hook) {
    const sent = { all: 0, batch: 0, single: 0, upload: 0, key: 0, download: 0, circuit: 0 };
    const relay = createServer(async (request, response) => {
      const { method, url = "", headers } = request;
      const kind = (Object.keys(KINDS) as Kind[]).find((one) => KINDS[one].test(`${method} ${url}`));
      sent.all++;
      if (kind) sent[kind]++;
      const upstream = forward(cluster.url + url, { method, headers }, async (reply) => {
        const body = await buffer(reply).catch(() => undefined);
        if (body === undefined || (await hook?.(kind)) === true) response.destroy();
        else response.writeHead(reply.statusCode ?? 0, reply.headers).end(body);
      });
      request.pipe(upstream.on("error", () => response.destroy()));
    }).listen(0, "127.0.0.1");
    await once(relay, "listening");
    const url = `http://127.0.0.1:${(relay.address() as AddressInfo).port}`;
    const outcome = await outcomeOf(
      "submit",
      name,
      "--each",
      path(`${name}.jsonl`),
      ...flags,
      "--json",
      "--url",
      url,
    );
    relay.close().closeAllConnections();
    return { ...outcome, sent };
  }
  const open = async () => (await client.tasks.bulk({ action: "cancel", filter, dry_run: true })).matched;
  return { each, open, out: path(name) };
}

function sharedFile(name: string): string[] {
  writeFileSync(path(`${name}.bin`), name);
  return ["--file", `shared=${path(`${name}.bin`)}`];
}

const SEAL = ["--seal", recipient, "--public", "p"];

test.for([
  ["plain", false, false],
  ["sealed", true, false],
  ["shared", false, true],
  ["sealed-shared", true, true],
] as const)("%s inputs are sent in batches, and a rerun finds their tasks", async ([name, seals, shares]) => {
  const { each, open, out } = await setUp(name, inputs(501));
  const flags = ["--no-wait", "--out", out, ...(seals ? SEAL : []), ...(shares ? sharedFile(name) : [])];
  const first = await each(flags);
  expect(first).toMatchObject({ errors: "", sent: { batch: 2, single: 0, upload: Number(shares) } });
  // Each sealed batch reads the circuit again, unless the last read is less than half a second old.
  expect(first.sent.circuit).toBeLessThanOrEqual(3);
  expect(first.sent.all - first.sent.circuit).toBeLessThan(8);
  // A rerun encrypts the shared file again, so it is a new file.
  expect(await each(flags)).toMatchObject({
    output: expect.stringContaining('"submitted":501'),
    sent: { batch: 2, single: 0, upload: Number(seals && shares) },
  });
  expect([await open(), readdirSync(out)]).toEqual([501, []]);
});

test("a shared file outlives the tasks of the first batch, but not those of the run", async () => {
  const { each } = await setUp("erased", inputs(502));
  const filter = { circuit: "erased" };
  const flags = ["--no-wait", ...sharedFile("the file of erased tasks")];
  const stored = async () => (await client.files.list()).items.filter(({ bytes }) => bytes === 24);
  const { sent } = await each(flags, async (kind) => {
    if (kind !== "batch") return;
    expect(await stored()).toMatchObject([{ holds: 1 }]);
    for (const action of ["cancel", "delete"] as const)
      while ((await client.tasks.bulk({ action, filter })).remaining > 0);
  });
  expect(sent).toMatchObject({ batch: 2, single: 0, upload: 1 });
  await eventually("the file is deleted", async () => (await stored()).length === 0);
});

const largeInputs = (count: number) =>
  Array.from({ length: count }, (_, nth) => ({ nth, text: "x".repeat(1_000_000) }));

test("a batch is limited in bytes", async () => {
  const { each, open } = await setUp("mixed", [...largeInputs(10), ...inputs(90)], { system: "external" });
  expect((await each(["--no-wait"])).sent).toMatchObject({ batch: 4, single: 0 });
  expect(await open()).toBe(100);
});

test("a run of large inputs sends them alone, because only a few would fit in a batch", async () => {
  const { each, open } = await setUp("large", largeInputs(4), { system: "external" });
  expect((await each(["--no-wait"])).sent).toMatchObject({ batch: 0, single: 4 });
  expect(await open()).toBe(4);
});

test.for([
  ["lost", []],
  ["lost-sealed", SEAL],
] as const)("if a batch's response is lost, no input gets two tasks (%s)", async ([name, flags]) => {
  const { each, open, out } = await setUp(name, inputs(20));
  const { output, sent } = await each(["--no-wait", "--out", out, ...flags], (kind) => kind === "batch");
  expect([JSON.parse(output), sent.single, await open()]).toMatchObject([{ submitted: 20 }, 20, 20]);
});

test("only the lines that a batch can't take are sent alone, and get the usual errors", async () => {
  const lines = [
    { leaves: ["1"], priority: 3 },
    { input: { leaves: ["2"] } },
    { leaves: ["3"], priority: 500 },
    { leaves: ["4"], Sealed: { Envelope: "…" } },
    { leaves: ["5"], priorty: 1 },
  ];
  const { output, sent } = await (await setUp("merkle", lines)).each(["--no-wait"]);
  expect(sent).toMatchObject({ batch: 1, single: 3 });
  expect(JSON.parse(output).failures).toEqual([
    { input: `${path("merkle.jsonl")}:3`, error: expect.stringMatching(/^priority /) },
    { input: `${path("merkle.jsonl")}:4`, error: expect.stringContaining("Sealed is unknown") },
    { input: `${path("merkle.jsonl")}:5`, error: expect.stringContaining("mean priority?") },
  ]);
  const { items } = await client.tasks.list({ circuit: "merkle" });
  expect(Object.fromEntries(items.map(({ name, priority }) => [name, priority]))).toEqual({
    "merkle.jsonl:1": 3,
    "merkle.jsonl:2": 0,
  });
});

test("a batch that doesn't fit fills the backlog without overfilling it, and the run then finishes", async () => {
  const { each, open } = await setUp("full", inputs(BACKLOG + 30));
  const seen: unknown[] = [];
  const running = each(["--no-wait"], (kind) => kind === "single" && void seen.push(kind));
  await eventually("some submissions were rejected", async () => seen.length > 108, 60_000);
  expect(await open()).toBeGreaterThanOrEqual(BACKLOG);
  expect(await open()).toBeLessThan(BACKLOG + 8);
  await completeTasks(client, { name: "full", count: 30 });
  expect(await running).toMatchObject({
    output: expect.stringContaining(`"submitted":${BACKLOG + 30}`),
    errors: expect.stringContaining("MAX_BACKLOG"),
    sent: { batch: 3 },
  });
});

test("proofs are saved without a request for each, and --out holds nothing else", async () => {
  const { each, out } = await setUp("saved", [...inputs(60), recordedInput(0)]);
  await each(["--no-wait", "--out", out, ...SEAL]);
  await completeTasks(client, { name: "saved", count: 60, recipients: [recipient] });
  const { failure, sent } = await each(["--out", out, ...SEAL]);
  expect(failure).toBeUndefined();
  expect(sent.all).toBeLessThan(15);
  expect(readdirSync(out).sort()).toEqual(Array.from({ length: 61 }, (_, nth) => `${nth + 1}`).sort());
  const { proof, public_inputs, verifying_key } = recorded("mul");
  for (const name of readdirSync(out)) {
    const files = readdirSync(join(out, name)).map((file) => readFileSync(join(out, name, file), "utf8"));
    expect(files.map((text) => JSON.parse(text))).toMatchObject([proof, public_inputs, verifying_key]);
  }
});

test("small result files are downloaded concurrently", async () => {
  const { each, out } = await setUp("files", inputs(16), { system: "external" });
  await each(["--no-wait"]);
  await completeTasks(client, { name: "files", count: 16 });
  const all = Promise.withResolvers<void>();
  let begun = 0;
  // No download finishes until all have begun.
  const { failure } = await each(["--out", out], (kind) => {
    if (kind === "download" && ++begun === 16) all.resolve();
    return kind === "download" && all.promise;
  });
  expect(failure).toBeUndefined();
  expect(
    readdirSync(out).map((name) => JSON.parse(readFileSync(join(out, name, "result.bin"), "utf8"))),
  ).toEqual(readdirSync(out).map((name) => recordedInput(Number(name) - 1)));
  expect(readdirSync(out)).toHaveLength(16);
});

test("a result that can't be written ends the run while other tasks are open, and a rerun saves it", async () => {
  const { each, out } = await setUp("blocked", inputs(2));
  await each(["--no-wait", "--out", out]);
  await completeTasks(client, { name: "blocked", count: 1 });
  const record = `${out}.troika-each/1.hash`;
  mkdirSync(record);
  expect(String((await each(["--out", out])).failure)).toMatch(/is a directory.*same command to resume/s);
  expect(readdirSync(out)).toEqual([]);
  rmSync(record, { recursive: true });
  await completeTasks(client, { name: "blocked", count: 1 });
  expect((await each(["--out", out])).output).toContain('"saved":2');
});

test("a damaged secret is reported before any input is sealed with another one", async () => {
  const { each, open, out } = await setUp("damaged", inputs(2));
  await each(["--no-wait", "--out", out, ...SEAL]);
  writeFileSync(`${out}.troika-each/duplicate-secret/key`, "");
  const { failure } = await each(["--no-wait", "--out", out, ...SEAL]);
  expect([String(failure), await open()]).toEqual([expect.stringMatching(/duplicate-secret is damaged/), 2]);
  rmSync(`${out}.troika-each/duplicate-secret`, { recursive: true });
  writeFileSync(`${out}.troika-each/duplicate-secret`, "");
  expect(String((await each(["--no-wait", "--out", out, ...SEAL])).failure)).toMatch(/secret is damaged/);
});
