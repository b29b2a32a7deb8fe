/**
 * Tests the artifact cache with a real server and directory: interrupted downloads, modified files, sharing
 * between pools, and size limits.
 */

import { createHash, randomBytes } from "node:crypto";
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import disk from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../../src/client/index.ts";
import { type Artifact, type ArtifactCache, openArtifactCache } from "../../../worker-sim/artifacts/cache.ts";
import { fetchTaskFiles } from "../../../worker-sim/prover/downloads/task-files.ts";
import { type FileServer, startFileServer } from "./file-server.ts";

const MB = 1 << 20;

let directory: string;
let server: FileServer;
const caches: ArtifactCache[] = [];

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "troika-artifacts-"));
  server = await startFileServer();
});
afterEach(async () => {
  for (const cache of caches.splice(0)) await cache.close();
  await server.close();
  rmSync(directory, { recursive: true, force: true });
});

async function cacheOf(bytesMax = 100 * MB): Promise<ArtifactCache> {
  const rules = { hosts: {}, loopback: true };
  const cache = await openArtifactCache({ directory, bytes_max: bytesMax, rules });
  caches.push(cache);
  return cache;
}

function serve(path: string, bytes: number): Artifact & { readonly content: Buffer } {
  const content = randomBytes(bytes);
  server.files.set(path, content);
  const sha256 = createHash("sha256").update(content).digest("hex");
  return { url: `${server.url}${path}`, sha256, bytes, content };
}

const stored = () => readdirSync(join(directory, "files"));

test("concurrent requests for a file share one download, even across pools", async () => {
  const file = serve("/a.zkey", 5 * MB);
  const [one, two] = [await cacheOf(), await cacheOf()];
  const paths = await Promise.all([one.take(file), one.take(file), two.take(file), two.take(file)]);
  expect(server.requests).toHaveLength(1);
  for (const path of paths) expect(readFileSync(path).equals(file.content)).toBe(true);
  expect(stored()).toEqual([file.sha256]);
});

test("an interrupted download resumes where it left off, even in another pool", async () => {
  const file = serve("/a.zkey", 3 * MB);
  server.cuts.push(MB, MB, 0, 0, 0);
  const one = await cacheOf();
  await expect(one.take(file)).rejects.toThrow(/a\.zkey: the connection failed .* The pool will resume/);
  await one.close();
  const path = await (await cacheOf()).take(file);
  expect(readFileSync(path).equals(file.content)).toBe(true);
  const starts = server.requests.map(({ headers }) => Number(/\d+/.exec(headers.range ?? "0")?.[0]));
  const [first = -1, second = -1, third = -1, ...later] = starts;
  expect(first).toBe(0);
  expect(second).toBeGreaterThan(0);
  expect(third).toBeGreaterThan(second);
  expect(later).toEqual([third, third, third]);
});

test("a file that changed on the server is rejected, whether or not its length changed", async () => {
  const file = serve("/a.zkey", MB);
  const cache = await cacheOf();
  const changed = Buffer.from(file.content);
  changed.writeUInt8(changed.readUInt8(77) ^ 1, 77);
  server.files.set("/a.zkey", changed);
  await expect(cache.take(file)).rejects.toThrow(`its SHA-256 is not ${file.sha256}`);
  server.files.set("/a.zkey", Buffer.concat([file.content, Buffer.alloc(1)]));
  await expect(cache.take(file)).rejects.toThrow(`it has more than ${MB} bytes`);
  server.files.set("/a.zkey", file.content.subarray(1));
  await expect(cache.take(file)).rejects.toThrow(`${MB - 1} of ${MB} bytes arrived`);
  expect(stored()).toEqual([]);
});

test("a cached file that is modified on disk is downloaded again, whether or not the pool has restarted", async () => {
  const file = serve("/a.zkey", MB);
  const cache = await cacheOf();
  for (const next of [cache, cache, await cacheOf()]) {
    const path = await next.take(file);
    expect(readFileSync(path).equals(file.content)).toBe(true);
    chmodSync(path, 0o600);
    writeFileSync(path, "x", { flag: "r+" });
  }
  expect(readFileSync(await cache.take(file)).equals(file.content)).toBe(true);
});

test("a full cache evicts the least recently used file, but never a file that is in use", async () => {
  const [a, b, c, d] = [serve("/a", 2 * MB), serve("/b", 2 * MB), serve("/c", 2 * MB), serve("/d", 2 * MB)];
  const [one, two] = [await cacheOf(7 * MB), await cacheOf(7 * MB)];
  for (const file of [a, b, c]) await one.take(file);
  await two.take(b);
  for (const file of [b, c, a]) await one.release(file.sha256);
  await one.take(a);
  await one.release(a.sha256);
  await one.take(d);
  expect(stored().sort()).toEqual([a, b, d].map(({ sha256 }) => sha256).sort());
  await one.take(a);
  await expect(one.take(c)).rejects.toThrow(
    /not enough space for .*: files in use take .* Raise ARTIFACTS_GB/,
  );
  expect(stored()).toHaveLength(3);
});

test("a derived file is cached only if there is spare space, and is evicted before any downloaded file", async () => {
  const [a, b, c] = [serve("/a", 2 * MB), serve("/b", 2 * MB), serve("/c", 2 * MB)];
  const one = await cacheOf(7 * MB);
  await one.take(b);
  await one.release(b.sha256);
  const path = one.derived.pathFor(`${await one.take(a)}.zkey`, 1) ?? expect.unreachable();
  expect(one.derived.pathFor(join(directory, "built-in.zkey"), 1)).toBeUndefined();
  await one.derived.save(path, 4 * MB, [Buffer.alloc(4 * MB)]);
  expect(stored()).toHaveLength(2);
  await one.derived.save(path, 2 * MB, [Buffer.alloc(MB), Buffer.alloc(MB)]);
  expect(statSync(path).size).toBe(2 * MB);
  await one.close();
  const two = await cacheOf(7 * MB);
  expect(two.derived.pathFor(await two.take(a), 1)).toBe(path);
  expect(stored()).toHaveLength(3);
  await two.take(c);
  expect(stored().sort()).toEqual([a, b, c].map(({ sha256 }) => sha256).sort());
});

test("failing to write a derived file leaves nothing behind", async () => {
  const cache = await cacheOf();
  const file = serve("/a", MB);
  const path = cache.derived.pathFor(await cache.take(file), 1) ?? expect.unreachable();
  function* failing(): Generator<Uint8Array> {
    yield Buffer.alloc(MB);
    throw Object.assign(new Error("no space left on device"), { code: "ENOSPC" });
  }
  await cache.derived.save(path, 2 * MB, failing());
  expect([stored(), readdirSync(cache.scratch)]).toEqual([[file.sha256], [file.sha256]]);
});

/** Mocks `statfs`, so that the cache directory appears to be on a disk of the given size. */
function limitDisk(bytes: number): void {
  const { statfs } = disk;
  vi.spyOn(disk, "statfs").mockImplementation(async () => {
    const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter(
      (entry) => entry.isFile() && entry.name !== ".gitignore",
    );
    const stats = files.flatMap(
      ({ parentPath, name }) => statSync(join(parentPath, name), { throwIfNoEntry: false }) ?? [],
    );
    const used = [...new Map(stats.map(({ ino, size }) => [ino, size])).values()].reduce(
      (sum, size) => sum + size,
      0,
    );
    return { ...(await statfs(tmpdir())), bsize: 1, blocks: bytes, bavail: bytes - used };
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  });
}

test("unused files are evicted to make space for an input, unless it wouldn't fit anyway", async () => {
  limitDisk(5 * MB);
  const [used, unused] = [serve("/used", MB), serve("/unused", MB)];
  const cache = await cacheOf(2 * MB);
  for (const file of [used, unused]) await cache.take(file);
  await cache.release(unused.sha256);
  const fetched = (file: Artifact) =>
    cache.attempt((place) =>
      cache.place(file, join(place, "input"), new AbortController().signal).then(stored),
    );
  await expect(fetched(serve("/large", 4 * MB + 1))).rejects.toThrow("the disk has 4.2 MB left");
  expect(stored()).toHaveLength(2);
  expect(await fetched(serve("/input", 4 * MB))).toEqual([used.sha256]);
});

test("a prefetched input that doesn't fit on disk waits for the previous attempt to finish", async () => {
  limitDisk(3 * MB);
  const cache = await cacheOf();
  const { signal } = new AbortController();
  const [firstThere, secondWaits] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const first = cache.attempt(async (place) => {
    await cache.place(serve("/first", 2 * MB), join(place, "input"), signal);
    firstThere.resolve();
    await secondWaits.promise;
    return server.requests.map(({ path }) => path);
  });
  await firstThere.promise;
  const second = cache.attempt(async (place) => {
    await cache.place(serve("/second", 2 * MB), join(place, "input"), signal, () => secondWaits.resolve());
    return [statSync(join(place, "input")).size];
  });
  expect(await Promise.all([first, second])).toEqual([["/first"], [2 * MB]]);
});

test("a rejected signed request reports S3's error code instead of asking for credentials", async () => {
  const hosts = {
    [new URL(server.url).host]: { headers: {}, s3: { access_key_id: "id", secret_access_key: "key" } },
  };
  const cache = await openArtifactCache({ directory, bytes_max: MB, rules: { hosts, loopback: true } });
  caches.push(cache);
  const body = "<Error><Code>SignatureDoesNotMatch</Code><AWSAccessKeyId>id</AWSAccessKeyId></Error>";
  server.answer = (_, response) => Boolean(response.writeHead(403).end(body));
  await expect(cache.take(serve("/v1+2.zkey", 1))).rejects.toThrow(
    /returned 403 \(SignatureDoesNotMatch\) to a signed request. Write \+ in the URL as %2B.*"region"/,
  );
});

test("two pools together keep the cache below its size limit", async () => {
  const files = ["/a", "/b", "/c", "/d"].map((path) => serve(path, 2 * MB));
  const pools = [await cacheOf(5 * MB), await cacheOf(5 * MB)];
  for (const [index, file] of [...files, ...files].entries()) {
    const pool = pools[index % 2];
    await pool?.take(file);
    await pool?.release(file.sha256);
    const sizes = stored().map((name) => statSync(join(directory, "files", name)).size);
    expect(sizes.reduce((sum, size) => sum + size, 0)).toBeLessThanOrEqual(5 * MB);
  }
});

test("an input file is private and is deleted after the attempt, even if its download was canceled", async () => {
  const file = serve("/input", 2 * MB);
  const cache = await cacheOf();
  const abort = new AbortController();
  const attempt = () =>
    cache.attempt(async (place) => {
      const path = join(place, "input");
      await cache.place(file, path, abort.signal);
      expect(readFileSync(path).equals(file.content)).toBe(true);
      return [cache.scratch, place, path].map((one) => statSync(one).mode & 0o777);
    });
  server.cuts.push(MB);
  expect(await attempt()).toEqual([0o700, 0o700, 0o600]);
  server.answer = (_, response) => {
    response.write(file.content.subarray(0, MB), () => abort.abort());
    return true;
  };
  await expect(attempt()).rejects.toMatchObject({ name: "AbortError" });
  expect(
    readdirSync(directory, { recursive: true, withFileTypes: true }).filter((one) => one.isFile()),
  ).toMatchObject([{ name: ".gitignore" }]);
});

test("a file served with gzip encoding isn't mistaken for a broken connection", async () => {
  const file = serve("/a.zkey", MB);
  server.answer = (_, response) => {
    response.writeHead(200, { "content-encoding": "gzip" }).end(gzipSync(Buffer.alloc(MB)));
    return true;
  };
  await expect((await cacheOf()).take(file)).rejects.toThrow(
    /Content-Encoding: gzip, .* Store it uncompressed/,
  );
  expect(server.requests).toHaveLength(1);
});

test.each([
  [403, /returned 403\. Add the credentials of "127\.0\.0\.1:\d+" to "hosts" in this pool's PROVERS_FILE/],
  [404, /returned 404\. Check the URL/],
  [503, /returned 503\. The pool will retry/],
])("the error for HTTP %i suggests a fix and doesn't leak the URL's signature", async (status, sentence) => {
  const file = serve("/a.zkey", 10);
  server.answer = (_, response) => {
    response.writeHead(status).end();
    return true;
  };
  const taken = (await cacheOf()).take({ ...file, url: `${file.url}?X-Amz-Signature=secret` });
  await expect(taken).rejects.toThrow(sentence);
  await expect(taken).rejects.not.toThrow("secret");
});

test.each([
  ["file-lost", "the store has no object KEY", "the cluster's store has lost this file. Restore it"],
  ["store-failed", "the file store failed: no answer for KEY", "the file store failed: no answer for trace."],
])("a %s error refers to a stored input by its name in the task", async (code, detail, expected) => {
  const fileId = "019b5f3a-0000-4000-8000-00000000c41d";
  const problem = { code, detail: detail.replace("KEY", `files/${fileId}/0-ab12`), retryable: false };
  const { files } = createClient({
    url: server.url,
    fetch: async () => Response.json(problem, { status: 410 }),
  });
  const cache = await openArtifactCache({
    directory,
    bytes_max: MB,
    rules: { hosts: {}, loopback: true },
    store: files,
  });
  caches.push(cache);
  const file = { url: "file trace", file_id: fileId, sha256: "0".repeat(64), bytes: 1 };
  const placing = cache.place(file, join(directory, "trace"), new AbortController().signal, (reason) => {
    throw new Error(reason);
  });
  await expect(placing).rejects.toThrow(`file trace: ${expected}`);
});

test("on a volume without hard links, a download fails as a machine fault that mentions hard links", async () => {
  const link = vi.spyOn(disk, "link").mockImplementation(async (existing) => {
    await disk.stat(existing);
    throw Object.assign(new Error("EIO: i/o error"), { code: "EIO" });
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    link.mockRestore();
    syncBuiltinESMExports();
  });
  const [cache, file] = [await cacheOf(), serve("/a.zkey", 100)];
  const explained = { fault: "machine", message: expect.stringMatching(/ARTIFACTS_DIR.*hard links/) };
  await expect(cache.take(file)).rejects.toMatchObject(explained);
  const job = { circuit: "job", task_id: "a", input: {}, files: { data: { ...file, extension: ".bin" } } };
  const fetched = cache.attempt((place) => fetchTaskFiles(cache, job, place, new AbortController().signal));
  await expect(fetched).rejects.toMatchObject({ ...explained, code: "files-missing" });
  link.mockRestore();
  syncBuiltinESMExports();
  expect(readFileSync(await cache.take(file))).toEqual(file.content);
});
