/** Tests a real cluster whose bucket is behind a fault proxy. `npm run trial -- bucket` does so at full size. */
import { expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { addWork, exportIn, intactFilesIn, newCluster, newDirectory } from "../backup/support.ts";
import { outcomeOf } from "../cli/in-process.ts";
import { randomFaults, startFaultProxy } from "../support/fault-proxy.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { hashOfStored, seededBytes } from "./support.ts";

async function behindProxy(variables: Readonly<Record<string, string>> = {}) {
  const bucket = await startMemoryBucket();
  const proxy = await startFaultProxy(bucket.variables);
  onTestFinished(() => {
    for (const server of [proxy, bucket]) server.close();
  });
  return { ...(await newCluster({ ...proxy.variables, ...variables })), bucket, proxy };
}

test("a backup, a restore and erasure finish while one request in five fails", async () => {
  const [old, next, directory] = [await behindProxy(), await behindProxy(), newDirectory()];
  const files = await Promise.all(
    Array.from({ length: 60 }, (_, nth) => old.client.files.upload(seededBytes(`${nth}`, 100))),
  );
  for (const { proxy } of [old, next]) proxy.fault = randomFaults(0.2);
  expect((await old.cli("backup", directory)).errors).not.toContain("warning");
  expect((await next.cli("import", directory)).errors).not.toContain("warning");
  // Each file usually takes a lookup, a write and a read.
  expect(next.proxy.requests.length).toBeLessThan(2 * 3 * files.length);
  expect(next.bucket.objects).toEqual(old.bucket.objects);
  for (const { file_id } of files.slice(50)) await next.client.files.delete(file_id);
  await expect.poll(() => next.bucket.objects.size, { timeout: 40_000 }).toBe(50);
});

test("a file whose listing stalls doesn't delay the erasure of others", async () => {
  const { client, bucket, proxy } = await behindProxy();
  const upload = (seed: string) => client.files.upload(seededBytes(seed, 100));
  const [stuck, other] = [await upload("stuck"), await upload("other")];
  const stalled = Promise.withResolvers<void>();
  proxy.fault = ({ key, isListing }) => {
    if (!isListing || !key.includes(stuck.file_id)) return undefined;
    stalled.resolve();
    return "stall";
  };
  await client.files.delete(stuck.file_id);
  await stalled.promise;
  await client.files.delete(other.file_id);
  await expect.poll(() => bucket.objects.size, { timeout: 40_000 }).toBe(1);
  // The stalled request hasn't reached its deadline yet, or the cluster would report it.
  expect((await client.cluster.get()).warnings.join()).not.toContain("failed to remove");
});

test("an import doesn't take a bucket for empty if its listing is cut short", async () => {
  const [old, next, directory] = [await newCluster(), await behindProxy(), newDirectory()];
  await old.cli("backup", directory);
  const foreign = crypto.randomUUID();
  (next.bucket.objects as Map<string, Buffer>).set(`files/${foreign}/0.a`, Buffer.from("x"));
  let cuts = 2;
  next.proxy.fault = ({ key }) => (key === "files/" && cuts-- > 0 ? "shorten" : undefined);
  await expect(next.cli("import", directory)).rejects.toThrow(`such as ${foreign}`);
});

test("the cluster reports uploads and reads that keep failing, and their recovery", async () => {
  const { url, cli, client, proxy } = await behindProxy();
  const { file_id } = await addWork(client, "stored");
  const impatient = createClient({ url, retry_for_ms: 0 });
  const transfer = () =>
    Promise.allSettled([impatient.files.upload(seededBytes("new", 10)), hashOfStored(impatient, file_id)]);
  const metric = async () => /^troika_file_store_up\S* (\d)$/m.exec(await client.metrics())?.[1];
  proxy.fault = ({ method }) => (method === "PUT" ? "deny" : "reset");
  await transfer();
  await cli("cluster", "--check");
  expect(await metric()).toBe("1");

  await expect.poll(() => transfer().then(metric), { timeout: 50_000, interval: 1_000 }).toBe("0");
  await expect(cli("cluster", "--check")).rejects.toThrow(/uploads keep failing .*403 AccessDenied/);
  await expect
    .poll(async () => (await client.overview()).file_store_error, { timeout: 15_000 })
    .toContain("reads keep failing (the connection to it was refused or lost)");

  proxy.fault = undefined;
  await transfer();
  await cli("cluster", "--check");
  await expect.poll(metric, { timeout: 20_000 }).toBe("1");
}, 120_000);

test.for(["headers", "body"])(
  "downloads that hang in their %s count against the store before their clients give up",
  { timeout: 120_000 },
  async (missing) => {
    const { url, client, bucket } = await behindProxy();
    const { file_id, bytes } = await addWork(client, "stored");
    const impatient = createClient({ url, retry_for_ms: 0 });
    const error = async () => (await client.overview()).file_store_error;
    bucket.disturb = (method, _, response) => {
      if (method === "GET" && missing === "body")
        response.writeHead(200, { "content-length": bytes }).write("a");
      return method === "GET";
    };
    const downloading = setInterval(
      () => void hashOfStored(impatient, file_id).catch(() => undefined),
      2_000,
    );
    onTestFinished(() => clearInterval(downloading));
    // The store's own deadline comes too late, because Cloudflare drops a request when its client leaves.
    await expect.poll(error, { timeout: 60_000, interval: 1_000 }).toBeDefined();
    expect(await error()).toBe("reads keep failing (it has stalled for 8 s)");
  },
);

test("a download succeeds if its body starts later than a client waits for headers", async () => {
  const { url, client, bucket } = await behindProxy();
  const { file_id, bytes, sha256 } = await addWork(client, "stored");
  bucket.disturb = (method, key, response) => {
    if (method !== "GET" || !key.includes(file_id)) return false;
    response.writeHead(200, { "content-length": bytes }).write(bucket.objects.get(key)?.subarray(0, 1));
    setTimeout(() => response.end(bucket.objects.get(key)?.subarray(1)), 12_000);
    return true;
  };
  expect(await hashOfStored(createClient({ url, retry_for_ms: 0 }), file_id)).toBe(sha256);
  expect((await client.overview()).file_store_error).toBeUndefined();
});

test("a backup whose downloads all hang publishes the rest, and prints the store's error", async () => {
  const [{ url, cli, client, bucket }, directory] = [await behindProxy(), newDirectory()];
  const saved = await addWork(client, "saved");
  await cli("backup", directory);
  const hung = [await addWork(client, "a"), await addWork(client, "b")];
  // The downloads really hang. Only the backup's two minutes pass faster.
  onTestFinished(() => void vi.useRealTimers());
  vi.useFakeTimers({ toFake: ["Date"], shouldAdvanceTime: true });
  bucket.disturb = (method, key) => {
    if (method !== "GET" || !key.startsWith("files/")) return false;
    vi.setSystemTime(Date.now() + 20_000);
    return true;
  };
  const { failure, errors } = await outcomeOf("backup", directory, "--url", url);
  expect(failure).toMatchObject({ exitCode: 3, message: expect.stringContaining("2 files couldn't") });
  expect(errors).toMatch(/reads keep failing \((it has stalled for 8 s|no response within 30 s)\)/);
  expect(intactFilesIn(directory)).toEqual([saved.file_id]);
  for (const { task_id } of hung) expect(exportIn(directory)).toContain(task_id);
}, 120_000);
