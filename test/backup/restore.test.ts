/**
 * Tests `troika backup` and `troika import` through the API, using real clusters and a bucket with fault
 * injection.
 */
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import type { FileUpload } from "../../src/api/files.ts";
import { createClient, type StoredFile } from "../../src/client/index.ts";
import type { Bytes } from "../../src/files/store.ts";
import { troika } from "../cli/in-process.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { hashOfStored, seededBytes, sha256Of, TROIKA_TOKENS } from "../files/support.ts";
import { type MemoryBucket, startMemoryBucket } from "../support/memory-bucket.ts";
import { interceptRequests } from "./support.ts";

const ROOT = { authorization: "Bearer root" };
const UNFINISHED = seededBytes("unfinished", 2_000);
const directory = mkdtempSync(join(tmpdir(), "troika-restore-"));
const backup = join(directory, "my backup");

async function start(shared?: MemoryBucket) {
  const bucket = shared ?? (await startMemoryBucket());
  const cluster = await startCluster({
    variables: { TROIKA_TOKENS, REPLICAS: "1", FILE_PART_KIB: "1", ...bucket.variables },
  });
  await ready(cluster);
  return {
    bucket,
    cluster,
    client: createClient({ url: cluster.url, token: "root" }),
    keys: () => [...bucket.objects.keys()].sort(),
    cli(...args: string[]) {
      vi.stubEnv("TROIKA_TOKEN", "root");
      return troika(...args, "--url", cluster.url);
    },
    async stop() {
      await cluster.stop();
      if (!shared) bucket.close();
    },
  };
}

async function emptyCluster(shared?: MemoryBucket) {
  const started = await start(shared);
  onTestFinished(started.stop);
  return started;
}

function requestsTo(bucket: MemoryBucket, wanted: string): string[] {
  const keys: string[] = [];
  bucket.disturb = (method, key) => {
    if (method === wanted && key.startsWith("files/")) keys.push(key);
    return false;
  };
  return keys;
}

const keysOf = (directory: string, ...files: StoredFile[]) =>
  files
    .flatMap(({ file_id }) =>
      readdirSync(join(directory, "files", file_id)).map((part) => `files/${file_id}/${part}`),
    )
    .sort();

function copyOfBackup(): string {
  const copy = mkdtempSync(join(directory, "copy-"));
  cpSync(backup, copy, { recursive: true });
  return copy;
}

function damagedBackup(): string {
  const copy = copyOfBackup();
  writeFileSync(join(copy, keysOf(copy, trace)[1] ?? ""), seededBytes("other", 1_024));
  return copy;
}

async function stopBeforeLines(
  cli: (...args: string[]) => Promise<unknown>,
  ...flags: string[]
): Promise<void> {
  const resume = interceptRequests((url) =>
    url.endsWith("/import") ? new Response(null, { status: 403 }) : undefined,
  );
  await expect(cli("import", backup, ...flags)).rejects.toThrow("403");
  resume();
}

let old: Awaited<ReturnType<typeof start>>;
let key: StoredFile;
let trace: StoredFile;
let empty: StoredFile;
let taskId: string;

beforeAll(async () => {
  old = await start();
  const { files, circuits, tasks } = old.client;
  key = await files.upload(seededBytes("key", 60_000));
  trace = await files.upload(seededBytes("trace", 3_072));
  empty = await files.upload(new Uint8Array());
  await circuits.put("blocks", { system: "external", artifacts: { key } });
  ({ task_id: taskId } = await tasks.submit("blocks", { input: { n: 1 }, files: { trace, empty } }));
  const { body } = await old.cluster.post<FileUpload>(
    "/api/v1/files",
    { sha256: sha256Of(UNFINISHED), bytes: 2_000 },
    ROOT,
  );
  const part = { method: "PUT", headers: ROOT, body: UNFINISHED.slice(0, 1_024) };
  expect((await old.cluster.json(`/api/v1/files/${body.file_id}/parts/0`, part)).status).toBe(200);
  expect(await old.cli("backup", backup)).toEqual({
    output: expect.stringContaining("and 3 files"),
    errors: expect.not.stringContaining("warning"),
  });
});
afterEach(() => {
  old.bucket.disturb = undefined;
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});
afterAll(async () => {
  await old.stop();
  rmSync(directory, { recursive: true });
});

describe("importing a backup directory", () => {
  test("restores the data and the files under their original keys, and is idempotent", async () => {
    const { cli, client, keys } = await emptyCluster();
    for (const _ of [1, 2])
      expect(await cli("import", backup)).toEqual({
        output: expect.stringContaining("Imported all"),
        errors: expect.not.stringContaining("warning"),
      });
    await cli("import", "--abandon");
    expect(keys()).toEqual(keysOf(backup, key, trace));
    expect((await client.tasks.get(taskId)).status).toBe("pending");
    for (const { file_id, sha256 } of [key, trace, empty, await client.files.upload(UNFINISHED)])
      expect(await hashOfStored(client, file_id)).toBe(sha256);
  });

  test.for(["", "backup.jsonl"])(
    "refuses another cluster's bucket before it changes anything (%j)",
    async (name) => {
      const { cli, client } = await emptyCluster(old.bucket);
      const before = new Map(old.bucket.objects);
      await expect(cli("import", join(backup, name))).rejects.toThrow(
        /another cluster's files.*permanently gone, add --reuse-bucket.*#clean-up-a-reused-bucket/,
      );
      expect(old.bucket.objects).toEqual(before);
      await expect(client.circuits.get("blocks")).rejects.toMatchObject({ code: "circuit-unknown" });
    },
  );

  test("finds another cluster's file behind a page of its own, and needs --reuse-bucket only once", async () => {
    const { cli, client, bucket } = await emptyCluster();
    const own = await client.files.upload(seededBytes("own", 10));
    const objects = bucket.objects as Map<string, Buffer>;
    for (let part = 1; part <= 1_000; part++) objects.set(`files/${own.file_id}/${part}.a`, Buffer.from("x"));
    const foreign = "ffffffff-ffff-7fff-8fff-ffffffffffff";
    objects.set(`files/${foreign}/0.a`, Buffer.from("x"));
    await expect(cli("import", backup)).rejects.toThrow(foreign);
    for (const args of [["--reuse-bucket"], [], ["--files-only"]]) await cli("import", backup, ...args);
    expect((await client.tasks.get(taskId)).status).toBe("pending");
  });

  describe("if another cluster with the same ID was restored into the bucket, and its cleanup failed", () => {
    async function sharingCluster() {
      const production = await emptyCluster();
      const resume = interceptRequests((_, method) =>
        method === "DELETE" ? new Response(null, { status: 403 }) : undefined,
      );
      expect((await production.cli("import", backup)).errors).toContain("the files were not checked");
      resume();
      return emptyCluster(production.bucket);
    }

    test("still refuses that bucket", async () => {
      const { cli } = await sharingCluster();
      await expect(cli("import", backup)).rejects.toThrow("another cluster's files");
    });

    test("deletes none of its files when it is abandoned", async () => {
      const { cli, keys } = await sharingCluster();
      await cli("import", "--abandon");
      expect(keys()).toEqual(expect.arrayContaining(keysOf(backup, key, trace)));
    });
  });

  test("refuses another cluster's R2 bucket", async () => {
    const cluster = await startCluster({ variables: { REPLICAS: "1" } });
    onTestFinished(() => cluster.stop());
    await ready(cluster);
    // The store only writes streams, but R2 also accepts bytes.
    await (await cluster.bucket()).put(`files/${key.file_id}/0.a`, Uint8Array.of(1) as unknown as Bytes);
    await expect(troika("import", backup, "--url", cluster.url)).rejects.toThrow(`such as ${key.file_id}`);
  });

  test("accepts a bucket that has only a probe and the cluster's own upload", async () => {
    const { cli, client, bucket } = await emptyCluster();
    await client.files.upload(seededBytes("own", 10));
    (bucket.objects as Map<string, Buffer>).set(`files/probe-${crypto.randomUUID()}/0`, Buffer.from("probe"));
    expect((await cli("import", backup)).output).toContain("Imported all");
  });

  test("imports nothing while a file is damaged", async () => {
    const { cli, client, keys } = await emptyCluster();
    await expect(cli("import", damagedBackup())).rejects.toThrow(`${trace.file_id} is damaged`);
    await expect(client.tasks.get(taskId)).rejects.toMatchObject({ code: "task-not-found" });
    expect(keys()).toEqual([]);
  });

  test("doesn't upload files again when it resumes", async () => {
    const { cli, client, bucket } = await emptyCluster();
    await stopBeforeLines(cli);
    const written = requestsTo(bucket, "PUT");
    await cli("import", backup);
    expect([written, await hashOfStored(client, key.file_id)]).toEqual([[], key.sha256]);
  });

  test("can be abandoned if a client's write to the cluster prevents it from finishing", async () => {
    const { cli, client, cluster, keys } = await emptyCluster();
    const own = await client.files.upload(seededBytes("own", 10));
    await stopBeforeLines(cli);
    await client.events.append({ Critical: { N: {} } });
    await expect(cli("import", backup)).rejects.toThrow("group-not-empty");
    const path = `/api/v1/cluster/import/files/${key.file_id}/0.ab?export_id=${crypto.randomUUID()}&sha256=${sha256Of("x")}`;
    expect((await cluster.json(path, { method: "PUT", headers: ROOT, body: "x" })).status).toBe(409);
    expect((await cli("import", "--abandon")).output).toBe(
      "Deleted 62 restored parts from the file store.\n",
    );
    expect(keys()).toEqual([expect.stringContaining(own.file_id)]);
  });

  test("doesn't overwrite or delete objects that were already in the bucket", async () => {
    const { cli, cluster } = await emptyCluster(old.bucket);
    const before = new Map(old.bucket.objects);
    const appliedIndex = async () =>
      JSON.parse(
        (await (await cluster.fetch("/api/v1/cluster/export", { headers: ROOT })).text()).split("\n")[0] ??
          "",
      ).applied_index;
    const index = await appliedIndex();
    await stopBeforeLines(cli, "--reuse-bucket");
    const put = async (path = "", sha256 = sha256Of("x")) =>
      (
        await cluster.json(
          `/api/v1/cluster/import/${path}?export_id=${crypto.randomUUID()}&sha256=${sha256}`,
          { method: "PUT", headers: ROOT, body: "x" },
        )
      ).status;
    expect(await put(keysOf(backup, key)[0])).toBe(422);
    expect(await put(`files/${key.file_id}/..%2F0.ab`)).toBe(400);
    expect(await put(`files/${key.file_id}/0.ab`, sha256Of("y"))).toBe(422);
    expect(old.bucket.objects.has(`files/${key.file_id}/0.ab`)).toBe(false);
    expect(await put(`files/${key.file_id}/0.ab`)).toBe(200);
    await cli("import", "--abandon");
    expect(old.bucket.objects).toEqual(before);
    expect(await appliedIndex()).toBe(index);
  });
});

describe("a backup without --files-from", () => {
  test("contains the bucket's objects, readable only by the owner", () => {
    for (const name of keysOf(backup, key, trace)) {
      expect(readFileSync(join(backup, name))).toEqual(old.bucket.objects.get(name));
      expect(statSync(join(backup, name)).mode & 0o077).toBe(0);
    }
  });

  test("downloads only missing or incomplete files", async () => {
    const copy = copyOfBackup();
    writeFileSync(join(copy, keysOf(copy, trace)[0] ?? ""), "cut");
    const added = await old.client.files.upload(seededBytes("added", 1_500));
    const read = requestsTo(old.bucket, "GET");
    await old.cli("backup", copy);
    expect(read.sort()).toEqual(keysOf(copy, trace, added));
  });

  test("exports again if the cluster deletes a file before its download", async () => {
    const copy = copyOfBackup();
    const { file_id } = await old.client.files.upload(seededBytes("brief", 100));
    const realFetch = fetch;
    vi.spyOn(globalThis, "fetch").mockImplementation(async (url, init) => {
      if (String(url).endsWith(file_id)) await realFetch(url, { method: "DELETE", headers: ROOT });
      return realFetch(url, init);
    });
    expect((await old.cli("backup", copy)).errors).not.toContain("warning");
    expect(existsSync(join(copy, "files", file_id))).toBe(false);
  });

  test("skips and reports a file that is corrupted in the store", async () => {
    const copy = copyOfBackup();
    const { file_id } = await old.client.files.upload(seededBytes("rots", 100));
    old.bucket.objects.get(old.keys().find((name) => name.includes(file_id)) ?? "")?.fill(0);
    expect((await old.cli("backup", copy)).errors).toContain(`is missing file ${file_id}, which is damaged`);
    expect(existsSync(join(copy, "files", file_id))).toBe(false);
  });
});
