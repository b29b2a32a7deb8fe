/**
 * Tests the file routes and the client's file methods on a real cluster, with Miniflare's R2 and 1 KiB parts.
 */
import { mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { FileUpload } from "../../src/api/files.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { type Cluster, eventually, ready, startCluster } from "../cluster/harness.ts";
import {
  hashOfStored,
  registerAndPull,
  seededBytes,
  sha256Of,
  TOKENS,
  type Token,
  TROIKA_TOKENS,
  withoutHold,
} from "./support.ts";

const PART = 1_024;
let cluster: Cluster;
beforeAll(async () => {
  const variables = {
    TROIKA_TOKENS,
    FILE_PART_KIB: "1",
    FILE_STORAGE_MB: "20000",
    INPUT_RETENTION: "until-proved",
  };
  cluster = await startCluster({ variables, proxied: true });
  await ready(cluster);
});
afterAll(() => cluster.stop());

const as = (token: Token): Client => createClient({ url: cluster.url, token });
const bearer = (token: Token = "ann") => ({ authorization: `Bearer ${token}` });
const announce = (body: object, token?: Token) =>
  cluster.post<FileUpload>("/api/v1/files", body, bearer(token));
const open = async (bytes: Uint8Array, token?: Token) =>
  (await announce({ sha256: sha256Of(bytes), bytes: bytes.length }, token)).body;
const put = (id: string, part: number | string, body: Uint8Array | ReadableStream, token?: Token) =>
  cluster.json(`/api/v1/files/${id}/parts/${part}`, {
    method: "PUT",
    body,
    duplex: "half",
    headers: bearer(token),
  });
const complete = (id: string, token?: Token) =>
  cluster.post(`/api/v1/files/${id}/complete`, "", bearer(token));
const get = (id: string, headers: object = {}, method = "GET") =>
  cluster.fetch(`/api/v1/files/${id}`, { method, headers: { ...bearer(), ...headers } });
const objectsOf = async (id: string) =>
  (await (await cluster.bucket()).list({ prefix: `files/${id}/` })).objects.map(({ key }) => key);
const external = async (name: string) => (await as("root").circuits.put(name, { system: "external" })).name;

async function readersOf(id: string): Promise<readonly Token[]> {
  const responses = await Promise.all(TOKENS.map((token) => get(id, bearer(token), "HEAD")));
  return TOKENS.filter((_, nth) => responses[nth]?.status !== 404);
}

test("an upload can resume, restarts after a hash mismatch, and rejects invalid parts", async () => {
  const bytes = seededBytes("resumed", 2 * PART + 5);
  const { file_id, ...opened } = await open(bytes);
  expect(opened).toMatchObject({ part_bytes: PART, missing: [0, 1, 2] });
  for (const [part, size] of [
    [0, 5],
    [0, 0],
    [2, PART],
    [3, 5],
    [-1, PART],
    ["0.0", PART],
  ] as const)
    expect([part, (await put(file_id, part, bytes.slice(0, size))).status]).toEqual([part, 400]);
  for (const size of [4, 6])
    expect((await put(file_id, 2, new Blob([bytes.slice(0, size)]).stream())).status).toBe(400);
  await put(file_id, 1, bytes.slice(0, PART));
  await put(file_id, 1, bytes.slice(1, PART + 1));
  expect(await objectsOf(file_id)).toHaveLength(1);
  expect(await open(bytes)).toMatchObject({ file_id, missing: [0, 2] });
  expect((await complete(file_id)).body).toMatchObject({ status: 409, missing: [0, 2] });
  expect((await get(file_id)).status).toBe(404);
  await expect(as("ann").files.upload(bytes)).rejects.toMatchObject({ status: 422, code: "hash-mismatch" });
  expect(await objectsOf(file_id)).toEqual([]);
  expect(await as("ann").files.upload(bytes)).toEqual({
    file_id,
    hold: expect.any(String),
    sha256: sha256Of(bytes),
    bytes: bytes.length,
  });
  expect(await hashOfStored(as("ann"), file_id)).toBe(sha256Of(bytes));
});

test("a part that is still in flight when the file is verified doesn't overwrite it", async () => {
  const bytes = seededBytes("checked", PART);
  const { file_id } = await open(bytes);
  const slow = new TransformStream<Uint8Array>();
  const writer = slow.writable.getWriter();
  const late = put(file_id, 0, slow.readable);
  await writer.write(new Uint8Array(PART - 1));
  await as("ann").files.upload(bytes);
  await writer.write(new Uint8Array(1));
  await writer.close();
  expect((await late).body.code).toBe("file-complete");
  expect(await hashOfStored(as("ann"), file_id)).toBe(sha256Of(bytes));
  expect(await objectsOf(file_id)).toHaveLength(1);
});

test("a file with many parts is verified in steps, and verification restarts if a part changes", async () => {
  const bytes = seededBytes("steps", 256 * PART + 77);
  const stop = new AbortController();
  const onProgress = ({ phase }: { phase: string }) => phase === "checking" && stop.abort();
  await expect(as("ann").files.upload(bytes, { signal: stop.signal, onProgress })).rejects.toThrow("abort");
  const { file_id } = await open(bytes);
  const steps = [await complete(file_id)];
  await put(file_id, 0, bytes.slice(0, PART));
  while (steps.at(-1)?.status === 202) steps.push(await complete(file_id));
  expect(steps.map(({ body }) => body.checked_bytes)).toEqual([
    ...[64, 64, 128, 192, 256].map((n) => n * PART),
    bytes.length,
  ]);
  expect(steps.at(-1)?.status).toBe(200);
});

test("a file is served as an attachment, in full or by range", async () => {
  const bytes = seededBytes("ranges", 3_000);
  const { file_id } = await as("ann").files.upload(bytes);
  for (const [range, from, to] of [
    ["0-0", 0, 1],
    ["1000-2100", 1_000, 2_101],
    ["1024-2047", 1_024, 2_048],
    ["2048-", 2_048, 3_000],
    ["-7", 2_993, 3_000],
    ["5-99999", 5, 3_000],
  ] as const) {
    const response = await get(file_id, { range: `bytes=${range}` });
    expect([response.status, response.headers.get("content-range")]).toEqual([
      206,
      `bytes ${from}-${to - 1}/3000`,
    ]);
    expect(await response.bytes()).toEqual(bytes.slice(from, to));
  }
  for (const range of ["3000-", "-0"])
    expect((await get(file_id, { range: `bytes=${range}` })).status).toBe(416);
  for (const range of ["9-3", "0-1,5-6", "x"])
    expect(await (await get(file_id, { range: `bytes=${range}` })).bytes()).toEqual(bytes);
  for (const method of ["GET", "HEAD"])
    expect(Object.fromEntries((await get(file_id, {}, method)).headers)).toMatchObject({
      "content-type": "application/octet-stream",
      "content-disposition": `attachment; filename="${file_id}"`,
      "x-content-type-options": "nosniff",
      "content-length": "3000",
    });
});

test("the client uploads from a path, resumes a download, and never leaves a corrupt file", async () => {
  const directory = await mkdtemp(join(tmpdir(), "troika files "));
  onTestFinished(() => rm(directory, { recursive: true }));
  const { files } = as("ann");
  const path = join(directory, "out");
  for (const [size, begun] of [
    [0, 0],
    [2_500, 1],
    [2_500, 1_500],
    [2_500, 2_500],
  ] as const) {
    const bytes = seededBytes("saved", size);
    await writeFile(path, bytes);
    const file = await files.upload(path);
    await rm(path);
    await writeFile(`${path}.${file.file_id}.part`, bytes.slice(0, begun));
    expect(await files.download(file.file_id, path)).toEqual(withoutHold(file));
    await writeFile(`${path}.${file.file_id}.part`, "?");
    await expect(files.download(file.file_id, path)).rejects.toMatchObject({ code: "hash-mismatch" });
    expect(sha256Of(await readFile(path))).toBe(sha256Of(bytes));
    expect(await readdir(directory)).toEqual(["out"]);
  }
  await expect(files.upload(directory)).rejects.toThrow("is not a regular file");
});

test("two downloads to one path do not mix their bytes", async () => {
  const directory = await mkdtemp(join(tmpdir(), "troika files "));
  onTestFinished(() => rm(directory, { recursive: true }));
  const { files } = as("ann");
  const { file_id, sha256 } = await files.upload(seededBytes("twice", 2_500));
  const path = join(directory, "out");
  await Promise.allSettled([files.download(file_id, path), files.download(file_id, path)]);
  expect(sha256Of(await readFile(path))).toBe(sha256);
});

test("a token can submit a file as an input after delivering the same bytes as another token's result", async () => {
  const circuit = await external("both");
  const root = as("root");
  await as("ann").tasks.submit(circuit, { input: {} });
  const lease = await registerAndPull(root, circuit);
  const upload = () => root.files.upload(seededBytes("both", 5));
  await root.workers.complete(lease?.lease_id ?? "", { worker_id: circuit, proof: await upload() });
  expect(await root.tasks.submit(circuit, { files: { same: await upload() } })).toMatchObject({
    status: "pending",
  });
});

test("only tokens that need a task's files can read them, even though all tokens see the task", async () => {
  const circuit = await external("private");
  const input = await as("ann").files.upload(seededBytes("input", 10));
  const linked = { url: "https://example.invalid/a?signature=secret", sha256: sha256Of("a"), bytes: 1 };
  const { task_id } = await as("ann").tasks.submit(circuit, {
    files: { input: { file_id: input.file_id }, linked },
  });
  expect((await as("ann").tasks.get(task_id)).files).toEqual({
    input: withoutHold(input),
    linked: { sha256: linked.sha256, bytes: 1 },
  });
  expect((await as("bob").tasks.get(task_id)).files).toEqual({ input: { bytes: 10 }, linked: { bytes: 1 } });
  expect(await readersOf(input.file_id)).toEqual(["ann", "root"]);
  expect(await registerAndPull(as("gpu"), circuit, [])).toBeUndefined();
  const lease = await registerAndPull(as("gpu"), circuit);
  expect(lease?.files).toEqual({ input: withoutHold(input), linked });
  expect(await readersOf(input.file_id)).toEqual(["ann", "gpu", "root"]);

  const completeWith = ({ file_id }: { file_id: string }) =>
    as("gpu").workers.complete(lease?.lease_id ?? "", { worker_id: circuit, proof: { file_id } });
  const bytes = seededBytes("result", 20);
  for (const other of [input, await as("cpu").files.upload(bytes), await open(bytes, "gpu")])
    await expect(completeWith(other)).rejects.toMatchObject({ code: "file-not-found" });
  const result = await as("gpu").files.upload(bytes);
  await completeWith(result);
  expect(await completeWith(result)).toMatchObject({ duplicate: true });
  expect(await as("ann").tasks.get(task_id)).toMatchObject({
    status: "completed",
    verified: false,
    proof: withoutHold(result),
    attempts_spent: 0,
  });
  expect((await as("eye").tasks.get(task_id)).proof).toEqual({ bytes: 20 });
  expect(await readersOf(result.file_id)).toEqual(["ann", "root"]);
  expect(await readersOf(input.file_id)).toEqual([]);
  expect(JSON.stringify(await as("ann").events.list({ include: "system" }))).toMatch(
    /"status":"completed"[^}]*"verified":false/,
  );
  await expect(as("ann").circuits.verify({ circuit, proof: result, public_inputs: [] })).rejects.toThrow(
    "cannot verify",
  );
});

test("another token's file is indistinguishable from a nonexistent one", async () => {
  const circuit = await external("hidden");
  const bytes = seededBytes("hidden", 10);
  const { file_id } = await as("ann").files.upload(bytes);
  const respondsFor = async (id: string) => {
    const responses = [
      await cluster.json(`/api/v1/files/${id}`, { headers: bearer("bob") }),
      await put(id, 0, bytes, "bob"),
      await complete(id, "bob"),
      await cluster.post(
        `/api/v1/tasks/${circuit}`,
        { files: { a: { file_id: id, bytes: 11 } } },
        bearer("bob"),
      ),
      await cluster.post(
        `/api/v1/tasks/${circuit}`,
        { files: { a: { file_id: id, sha256: sha256Of(bytes), bytes: 10 } } },
        bearer("root"),
      ),
    ];
    expect(responses.map(({ status }) => status)).toEqual([404, 404, 404, 404, 404]);
    return responses.map(({ body }) => JSON.stringify({ ...body, request_id: "" }).replaceAll(id, ""));
  };
  expect(await respondsFor(file_id)).toEqual(await respondsFor(crypto.randomUUID()));
  expect(await open(bytes, "bob")).toMatchObject({
    file_id: expect.not.stringMatching(file_id),
    missing: [0],
  });
});

test("deduplication considers file names and hashes, and refreshes an unfinished task's URL", async () => {
  const circuit = await external("duplicates");
  const [one, two] = [
    await as("ann").files.upload(seededBytes("1", 9)),
    await as("ann").files.upload(seededBytes("2", 9)),
  ];
  const linked = (url: string) => ({ url: `https://example.invalid/${url}`, sha256: one.sha256, bytes: 9 });
  const named = [
    { a: linked("old") },
    { a: linked("new") },
    { a: two },
    { b: one },
    { b: linked("old") },
    { a: { file_id: "unknown" } },
    { "../a": one },
    { a: { ...one, bytes: 8 } },
    { a: { sha256: one.sha256 } },
  ];
  const { items } = await as("ann").tasks.batch(named.map((files) => ({ circuit, input: {}, files })));
  expect(items.map((item) => ("problem" in item ? item.problem.status : item.status))).toEqual([
    "pending",
    "cached",
    "pending",
    "pending",
    "cached",
    404,
    400,
    400,
    400,
  ]);
  expect((await registerAndPull(as("gpu"), circuit))?.files).toEqual({ a: linked("new") });
  await expect(as("ann").tasks.submit("merkle", { leaves: ["1"], files: { a: one } })).rejects.toThrow(
    "only for registered circuits",
  );
});

test("provers can read a circuit's files until it is retired", async () => {
  const key = await as("root").files.upload(seededBytes("key", 10));
  const circuit = await as("root").circuits.put("keyed", {
    system: "external",
    artifacts: { key: { file_id: key.file_id } },
  });
  expect(circuit).toMatchObject({
    artifacts: { key: { ...withoutHold(key), url: `${cluster.url}/api/v1/files/${key.file_id}` } },
  });
  expect(await readersOf(key.file_id)).toEqual(["gpu", "cpu", "root"]);
  await as("root").circuits.retire("keyed");
  await eventually("its objects are deleted", async () => (await objectsOf(key.file_id)).length === 0);
});

test("a file that is missing from the store returns file-lost, and can be uploaded again", async () => {
  const bytes = seededBytes("lost", 2 * PART);
  for (const lost of [[0], [1], [0, 1]]) {
    const { file_id } = await as("ann").files.upload(bytes);
    expect(await hashOfStored(as("ann"), file_id)).toBe(sha256Of(bytes));
    const keys = await objectsOf(file_id);
    await (await cluster.bucket()).delete(keys.filter((_, part) => lost.includes(part)));
    await expect(hashOfStored(as("ann"), file_id)).rejects.toMatchObject({ code: "file-lost" });
  }
  expect(await hashOfStored(as("ann"), (await as("ann").files.upload(bytes)).file_id)).toBe(sha256Of(bytes));
});

test("storage limits reject an upload before any data is sent, and reserve space for results", async () => {
  const large = (seed: string, bytes: number, token?: Token) =>
    announce({ sha256: sha256Of(seed), bytes }, token);
  expect((await large("a", 65e9)).status).toBe(413);
  expect((await large("a", 12e9)).body.missing).toHaveLength(2_000);
  expect((await large("b", 12e9)).body).toMatchObject({
    code: "file-limit",
    detail: expect.stringContaining("FILE_STORAGE_MB"),
  });
  expect((await large("b", 12e9, "gpu")).status).toBe(200);
});
