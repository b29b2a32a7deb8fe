/** Tests how a backup treats files that the store fails to serve. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { requireCopied } from "../../cli/backup/file-copy.ts";
import { createClient } from "../../src/client/index.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import { outcomeOf } from "../cli/in-process.ts";
import { seededBytes } from "../files/support.ts";
import { startFaultProxy } from "../support/fault-proxy.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { addWork, exportIn, intactFilesIn, interceptRequests, newCluster, newDirectory } from "./support.ts";

/** Starts a cluster with two files. Each request for the first one is throttled while `isThrottled` says so. */
async function throttling(isThrottled: () => boolean, requestMs: number) {
  const bucket = await startMemoryBucket();
  const proxy = await startFaultProxy(bucket.variables);
  onTestFinished(() => {
    vi.useRealTimers();
    for (const server of [proxy, bucket]) server.close();
  });
  const [{ url, client }, directory] = [await newCluster(proxy.variables), newDirectory()];
  const [{ file_id }, other] = [await addWork(client, "a"), await addWork(client, "b")];
  // Let each throttled request take `requestMs` for the backup, which runs in this process.
  vi.useFakeTimers({ toFake: ["Date"], shouldAdvanceTime: true });
  proxy.fault = ({ method, key }) => {
    if (method !== "GET" || !key.includes(file_id) || !isThrottled()) return undefined;
    vi.setSystemTime(Date.now() + requestMs);
    return "slow-down";
  };
  const backUp = () => outcomeOf("backup", directory, "--url", url);
  return { bucket, directory, file_id, other, backUp };
}

test("a file that is throttled for a minute is saved", async () => {
  const began = Date.now();
  const { directory, backUp } = await throttling(() => Date.now() < began + 90_000, 20_000);
  expect(await backUp()).toEqual({ output: expect.stringContaining("and 2 files"), errors: "" });
  expect(intactFilesIn(directory)).toHaveLength(2);
});

test("an unreadable file isn't called damaged or lost, and fails only the first backup that lacks it", async () => {
  let isThrottled = true;
  const { bucket, directory, file_id, other, backUp } = await throttling(() => isThrottled, 130_000);
  const first = await backUp();
  expect(first.failure).toMatchObject({ exitCode: 3, message: expect.stringContaining("1 file couldn't") });
  expect(first.errors).toMatch(new RegExp(`missing file ${file_id}, which couldn't be read: .*503 SlowDown`));
  expect([intactFilesIn(directory), bucket.objects.size]).toEqual([[other.file_id], 2]);
  expect(JSON.parse(readFileSync(join(directory, "backup.manifest.json"), "utf8")).unread).toEqual([file_id]);
  const { output } = await outcomeOf("backup", "--verify", directory);
  expect(output).toContain(`file ${file_id} is missing, because the cluster couldn't serve it`);

  expect(await backUp()).toEqual({ output: expect.stringContaining("and 1 file"), errors: first.errors });
  isThrottled = false;
  expect((await backUp()).errors).toBe("");
  expect(intactFilesIn(directory)).toHaveLength(2);
});

/** Starts a cluster with `count` files. A download for which `hangs` is true times out after ten seconds. */
async function hanging(count: number, hangs: (fileId: string) => boolean) {
  const [{ url, client }, directory] = [await newCluster(), newDirectory()];
  const upload = async (seed: string) => (await client.files.upload(seededBytes(seed, 10))).file_id;
  const ids = await Promise.all(Array.from({ length: count }, (_, nth) => upload(`${nth}`)));
  const timedOut = new Set<string>();
  onTestFinished(() => void vi.useRealTimers());
  vi.useFakeTimers({ toFake: ["Date"], shouldAdvanceTime: true });
  interceptRequests((address, method) => {
    const fileId = /\/files\/([^/]+)$/.exec(address)?.[1];
    if (method !== "GET" || fileId === undefined || !hangs(fileId)) return undefined;
    timedOut.add(fileId);
    // Four downloads share each timeout.
    vi.setSystemTime(Date.now() + 10_000 / 4);
    throw new Error("no response within 10000 ms");
  });
  const backUp = () => outcomeOf("backup", directory, "--url", url);
  return { client: createClient({ url }), directory, ids: ids.sort(), timedOut, upload, backUp };
}

test("a backup gives up after two minutes, however many files hang", async () => {
  const { directory, ids, timedOut, backUp } = await hanging(150, () => true);
  const began = Date.now();
  const { failure, errors } = await backUp();
  expect(failure).toMatchObject({ exitCode: 3, message: expect.stringContaining("150 files couldn't") });
  expect(Date.now() - began).toBeLessThan(160_000);
  expect(timedOut.size).toBeLessThan(60);
  expect(errors.match(/missing file /g)).toHaveLength(20);
  expect(errors).toContain("150 files couldn't be read or were skipped");
  expect(JSON.parse(readFileSync(join(directory, "backup.manifest.json"), "utf8")).unread).toEqual(ids);
});

test("files that hang don't keep the others from being saved, in this backup or the next", async () => {
  let isHanging = (_: string) => false;
  const { directory, ids, upload, backUp } = await hanging(160, (fileId) => isHanging(fileId));
  const [oldest, others] = [ids.slice(0, 80), ids.slice(80)];
  isHanging = (fileId) => oldest.includes(fileId);
  expect((await backUp()).failure).toMatchObject({ exitCode: 3 });
  expect(intactFilesIn(directory).toSorted()).toEqual(others);

  const added = await upload("added");
  expect((await backUp()).failure).toBeUndefined();
  expect(intactFilesIn(directory).toSorted()).toEqual([...others, added]);
});

test("the check of rclone's copies doesn't wait for each file that hangs", async () => {
  const { client, directory, ids, timedOut } = await hanging(3, () => true);
  const files = ids.map((id) => ({ file_id: id, parts: ["a"], part_bytes: 10 }) as unknown as FileRecord);
  await requireCopied(client, directory, files);
  expect(timedOut.size).toBe(1);
});

test("a backup keeps the previous one if the cluster itself stops responding", async () => {
  const [{ url, client, cli }, directory] = [await newCluster(), newDirectory()];
  await cli("backup", directory);
  const before = exportIn(directory);
  await addWork(client, "a");
  onTestFinished(() => void vi.useRealTimers());
  vi.useFakeTimers({ toFake: ["Date"], shouldAdvanceTime: true });
  let isDown = false;
  interceptRequests((address) => {
    isDown ||= address.includes("/files/");
    if (!isDown) return undefined;
    vi.setSystemTime(Date.now() + 50_000);
    throw new Error("connection refused");
  });
  const { failure } = await outcomeOf("backup", directory, "--url", url);
  expect(failure).toMatchObject({ exitCode: 1, message: expect.stringContaining("connection refused") });
  expect(exportIn(directory)).toBe(before);
});
