import { hash } from "node:crypto";
import { mkdtemp, rm, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { permanentError } from "../../src/client/errors.ts";
import { createClient } from "../../src/client/index.ts";
import { openArtifactCache } from "../../worker-sim/artifacts/cache.ts";
import type { Store } from "../../worker-sim/artifacts/stored.ts";
import type { ProofJob } from "../../worker-sim/contract/proof-job.ts";
import { filesOf, type RegisteredCircuit } from "../../worker-sim/prover/downloads/registered-circuit.ts";
import { fetchTaskFiles } from "../../worker-sim/prover/downloads/task-files.ts";

test("the error for a lost parent result identifies the parent and explains how to prove it again", async () => {
  const directory = await mkdtemp(join(tmpdir(), "task-files-"));
  onTestFinished(() => rm(directory, { recursive: true }));
  const parent = "019b5f3a-0000-7000-8000-00000000c41d";
  const file = { file_id: "019b5f3a-0000-4000-8000-000000000001", sha256: "0".repeat(64), bytes: 1 };
  const { files } = createClient({
    url: "http://localhost",
    fetch: async (url) =>
      String(url).includes("/result")
        ? Response.json({ task_id: parent, circuit: "part", file })
        : Response.json({ code: "file-lost", detail: "no object", retryable: false }, { status: 410 }),
  });
  const rules = { hosts: {}, loopback: true };
  const cache = await openArtifactCache({ directory, bytes_max: 1_000, rules, store: files });
  onTestFinished(() => cache.close());
  const job = { files: { left: { parent } } } as unknown as ProofJob;
  await expect(fetchTaskFiles(cache, job, directory, new AbortController().signal)).rejects.toMatchObject({
    code: "input-gone",
    fault: "task",
    message: expect.stringMatching(`^file left: .*parent ${parent}.* delete that parent and submit`),
  });
});

/** A cache whose store records the most requests that were open at once. A file's ID is its size. */
async function watchedCache(isNearlyFull = false) {
  const directory = await mkdtemp(join(tmpdir(), "task-files-"));
  onTestFinished(() => rm(directory, { recursive: true }));
  const seen = { open: 0, results: 0, reads: 0, started: 0 };
  async function request(kind: "results" | "reads"): Promise<void> {
    seen.started++;
    seen[kind] = Math.max(seen[kind], ++seen.open);
    // Stay open until no other request has started for a while.
    for (let before = 0; before < seen.started; await sleep(50)) before = seen.started;
    seen.open--;
  }
  const store: Store = {
    async result(taskId) {
      await request("results");
      return { task_id: taskId, circuit: "part", file: fileOf(Number(taskId)) };
    },
    async *read(fileId) {
      if (fileId === "lost") throw permanentError("file-lost", 410, "no object");
      await request("reads");
      yield Buffer.alloc(Number(fileId));
      return fileOf(Number(fileId));
    },
  };
  const rules = { hosts: {}, loopback: true };
  const opened = await openArtifactCache({ directory, bytes_max: 1e8, rules, store });
  onTestFinished(() => opened.close());
  const cache = { ...opened, hasAmpleSpace: async () => !isNearlyFull };
  const fetchFiles = (files: object) =>
    cache.attempt(async (own) => {
      const paths = await fetchTaskFiles(cache, { files } as ProofJob, own, new AbortController().signal);
      const sizes = await Promise.all(Object.values(paths).map(async (path) => (await stat(path)).size));
      return { sizes, counted: cache.workspaces.of(own)?.input_bytes };
    });
  return { cache, seen, fetchFiles };
}

function fileOf(bytes: number) {
  return { file_id: String(bytes), url: `file ${bytes}`, sha256: hash("sha256", Buffer.alloc(bytes)), bytes };
}

const sizesFrom = (first: number, length: number) => Array.from({ length }, (_, nth) => first + nth);
const byName = (files: readonly object[]) => Object.fromEntries(files.map((file, nth) => [`f${nth}`, file]));

test("parents are fetched up to 16 at a time, and all count toward the attempt's disk space", async () => {
  const { seen, fetchFiles } = await watchedCache();
  const sizes = sizesFrom(1, 40);
  const parents = byName(sizes.map((size) => ({ parent: String(size) })));
  expect(await fetchFiles(parents)).toEqual({ sizes, counted: 820 });
  expect(seen).toMatchObject({ results: 16, started: 80 });
  expect(seen.reads).toBeGreaterThan(1);
  expect(seen.reads).toBeLessThanOrEqual(16);
});

test("a circuit's small files are downloaded concurrently", async () => {
  const { cache, seen } = await watchedCache();
  const artifacts = byName(sizesFrom(1, 16).map(fileOf));
  const paths = await filesOf({ artifacts } as RegisteredCircuit, cache);
  expect(Object.keys(paths)).toEqual(Object.keys(artifacts));
  expect(seen.reads).toBeGreaterThan(1);
});

test.for([
  { what: "large files", first: 2 ** 20 + 1, isNearlyFull: false },
  { what: "small files on a nearly full disk", first: 1, isNearlyFull: true },
])("$what are downloaded one at a time", async ({ first, isNearlyFull }) => {
  const { seen, fetchFiles } = await watchedCache(isNearlyFull);
  const sizes = sizesFrom(first, 3);
  expect(await fetchFiles(byName(sizes.map(fileOf)))).toMatchObject({ sizes });
  expect(seen.reads).toBe(1);
});

test("a failed download is reported only after the others have stopped, and no more start", async () => {
  const { seen, fetchFiles } = await watchedCache();
  const files = byName([{ ...fileOf(1), file_id: "lost" }, ...sizesFrom(2, 60).map(fileOf)]);
  await expect(fetchFiles(files)).rejects.toMatchObject({ code: "input-gone" });
  expect(seen.open).toBe(0);
  expect(seen.started).toBeLessThan(60);
});
