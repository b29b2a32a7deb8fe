/** Checks, on a real cluster, which sealed tasks are duplicates of each other. */
import { createHash, createHmac } from "node:crypto";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ExactNumber } from "../../src/client/index.ts";
import {
  fingerprint,
  newIdentity,
  type SealedBody,
  type Sealing,
  seal,
  sealFile,
} from "../../src/client/sealed.ts";
import { startCluster, type TestCluster } from "../../testing/index.ts";
import { exportOf } from "../backup/support.ts";

const SECRET = "0123456789abcdef".repeat(2);
const [pools, reader, stranger] = [await newIdentity(), await newIdentity(), await newIdentity()];
let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ variables: { REPLICAS: "1" } });
  for (const name of ["job", "other"]) await cluster.client.circuits.put(name, { system: "external" });
});
afterAll(() => cluster.close());

interface Order extends Partial<Omit<Sealing, "circuit">> {
  readonly circuit?: string;
  readonly input?: object;
  readonly file?: string;
  readonly file_name?: string;
  readonly extension?: string;
}

async function bodyOf(order: Order = {}): Promise<SealedBody> {
  const { circuit = "job", input = { born: 1990, salt: { a: 1, b: 2 } }, file = "passport", ...rest } = order;
  const { file_name = "scan", extension, ...sealing } = rest;
  const sealed = await sealFile(Buffer.from(file), { extension });
  const upload = await sealed.upload(cluster.client).finally(sealed.close);
  const defaults = { recipient: pools.recipient, result_to: reader.recipient, duplicate_secret: SECRET };
  return seal(circuit, { input, files: { [file_name]: upload } }, { ...defaults, ...sealing });
}

const send = async (body: object, circuit = "job") =>
  (await cluster.client.tasks.submit(circuit, body)).task_id;
const idOf = async (order: Order = {}) => send(await bodyOf(order), order.circuit);

test("a task that is sealed again is a duplicate, and its second upload is deleted", async () => {
  const { tasks, files } = cluster.client;
  const first = await idOf();
  const again = await bodyOf({ input: { salt: { b: 2, a: 1 }, born: 1990 } });
  expect(await tasks.submit("job", again)).toMatchObject({ task_id: first, status: "cached" });
  expect((await tasks.batch([{ circuit: "job", ...(await bodyOf()) }])).items).toMatchObject([
    { task_id: first },
  ]);
  expect((await files.list()).items.filter(({ task_count }) => task_count === 0)).toEqual([]);
});

test("a duplicate can be sent again, although its upload has been deleted", async () => {
  const order = { input: { attempt: "timed out" } };
  const first = await idOf(order);
  const again = await bodyOf(order);
  expect([await send(again), await send(again)]).toEqual([first, first]);
});

test("a sealed body is recognized without the secret, after its file has been erased", async () => {
  const { circuits, files, tasks, workers } = cluster.client;
  const { vk_hash } = await circuits.put("proved", { system: "external" });
  const body = await bodyOf({ circuit: "proved", duplicate_secret: undefined });
  const taskId = await send(body, "proved");
  const worker = { worker_id: "w", boot_id: "b" };
  const offer = { circuits: [{ name: "proved", vk_hash }], recipients: [pools.recipient] };
  await workers.register({ ...worker, ...offer, max_concurrent_tasks: 1, capabilities: ["files"] });
  const [lease] = await workers.pull("w", { boot_id: "b", max: 1, wait: 25 });
  const proof = await files.upload(Buffer.from("result"));
  await workers.complete(lease?.lease_id ?? "", { worker_id: "w", proof });
  await expect(files.bytes(body.files?.scan?.file_id ?? "")).rejects.toMatchObject({
    code: "file-not-found",
  });
  expect(await tasks.submit("proved", body)).toMatchObject({ task_id: taskId, status: "cached" });
});

test("a task that didn't complete is submitted anew", async () => {
  const order = { input: { attempt: "canceled" } };
  const first = await idOf(order);
  await cluster.client.tasks.cancel(first);
  expect(await idOf(order)).not.toBe(first);
});

test("any other content gives another task", async () => {
  const orders: readonly Order[] = [
    {},
    { input: { born: 2010, salt: { a: 1, b: 2 } } },
    ...["9007199254740992", "9007199254740993"].map((digits) => ({ input: { n: new ExactNumber(digits) } })),
    { file: "Passport" },
    { file_name: "photo" },
    { extension: ".png" },
    { circuit: "other" },
    { recipient: stranger.recipient },
    { result_to: stranger.recipient },
    { result_to: undefined },
    { duplicate_secret: SECRET.toUpperCase() },
  ];
  const bodies = await Promise.all(orders.map(bodyOf));
  expect(new Set(bodies.map(({ sealed }) => sealed.fingerprint)).size).toBe(orders.length);
  const ids = await Promise.all(bodies.map((body, at) => send(body, orders[at]?.circuit)));
  expect(new Set(ids).size).toBe(orders.length);
});

test("what the cluster can see counts, even if the fingerprint is the same", async () => {
  const body = await bodyOf({ input: { visible: true } });
  const atUrl = (digit: string) => ({
    scan: { url: "https://example.com/a", sha256: digit.repeat(64), bytes: 1 },
  });
  const changes = [
    {},
    { sealed: { ...body.sealed, recipient: stranger.recipient } },
    { files: { photo: body.files?.scan } },
    { files: atUrl("1") },
    { files: atUrl("2") },
  ];
  const ids = new Set<string>();
  for (const change of changes) ids.add(await send({ ...body, sealed: { ...body.sealed }, ...change }));
  expect(ids.size).toBe(changes.length);
});

test("without the secret, sealing again gives another task", async () => {
  const order = { duplicate_secret: undefined };
  expect(await idOf(order)).not.toBe(await idOf(order));
});

test("the fingerprint is an HMAC, and neither it nor a file's hash is stored", async () => {
  const body = await bodyOf({ input: { n: 1 } });
  const fileHash = createHash("sha256").update("passport").digest("hex");
  const content = {
    circuit: "job",
    files: { scan: { sha256: fileHash } },
    input: { n: 1 },
    public: {},
    recipient: pools.recipient,
    result_to: reader.recipient,
  };
  const fingerprint = createHmac("sha256", SECRET).update(JSON.stringify(content)).digest("hex");
  expect(body.sealed.fingerprint).toBe(fingerprint);
  expect([SECRET, fileHash].filter((text) => JSON.stringify(body).includes(text))).toEqual([]);
  const taskId = await send(body);
  const exported = (await exportOf(cluster.client)).join();
  expect([taskId, fingerprint, fileHash].filter((text) => exported.includes(text))).toEqual([taskId]);
});

test.each(["", SECRET.slice(1), null, 42])("the secret %j is rejected", async (secret) => {
  const sealing = { recipient: pools.recipient, duplicate_secret: secret as string };
  await expect(seal("job", { input: {} }, sealing)).rejects.toThrow("at least 32 random characters");
});

test("an input's fingerprint is the HMAC of its JSON with sorted keys, so applications can store it", async () => {
  const json = '{"input":{"a":["1","2"],"b":{"x":12345678901234567890,"y":7}}}';
  const input = { b: { y: 7, x: new ExactNumber("12345678901234567890") }, a: [1n, "2"] };
  expect(await fingerprint(input, SECRET)).toBe(createHmac("sha256", SECRET).update(json).digest("hex"));
});

test("fingerprint refuses a weak secret, and blames an input that JSON would change", async () => {
  for (const secret of [undefined, "short"])
    await expect(fingerprint({}, secret as string)).rejects.toMatchObject({
      kind: "usage",
      message: expect.stringContaining("the fingerprint's secret must be"),
    });
  await expect(fingerprint(undefined, SECRET)).rejects.toThrow("needs an input");
  for (const input of [{ a: new Map([[1, 2]]) }, { a: Number.NaN }, { a: 2 ** 53 }, new Set([1])])
    await expect(fingerprint(input, SECRET)).rejects.toMatchObject({ kind: "input" });
});
