/** Tests how a router probes its bucket, and how long it caches the result. */
import { mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { serveDiskStore } from "../../cli/disk-store/server.ts";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { compareStores, findProbe } from "../../src/files/same-store.ts";
import { storeMetrics } from "../../src/router/health/differing-stores.ts";
import { readOverview } from "../../src/router/health/overview.ts";
import { startMemoryBucket } from "../support/memory-bucket.ts";

async function newBucket() {
  const bucket = await startMemoryBucket();
  onTestFinished(bucket.close);
  // Unlike workerd, Node needs an option to send a stream.
  const send = fetch;
  const spy = vi.spyOn(globalThis, "fetch");
  spy.mockImplementation((url, init) => send(url, { ...init, duplex: "half" } as RequestInit));
  onTestFinished(() => spy.mockRestore());
  return bucket;
}

test("the overview reports a bucket outage within two minutes", async () => {
  const bucket = await newBucket();
  onTestFinished(() => void vi.useRealTimers());
  const configuration = { ...parseConfiguration(bucket.variables), hosts: { own: "coordinator-1" } };
  const tests: Promise<unknown>[] = [];
  const cluster = { names: [], reports: async () => [], keepAlive: tests.push.bind(tests) };
  const context = { configuration, cluster, role: "viewer" };
  const read = async () => (await readOverview(context as never)).file_store_error;
  expect(await read()).toBeUndefined();
  await Promise.all(tests);
  // Make the bucket hang. The overview must still respond promptly, and must not start a new probe for every
  // request.
  bucket.disturb = () => true;
  vi.setSystemTime(Date.now() + 100_000);
  expect([await read(), await read(), tests.length]).toEqual([undefined, undefined, 2]);
  await Promise.all(tests);
  expect(await read()).toContain("coordinator-1 cannot use its bucket");
});

test("a disk store's missing directory is urgent before any upload, and until it is back", async () => {
  const root = mkdtempSync(join(tmpdir(), "troika-probed-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const directory = join(root, "store");
  mkdirSync(directory);
  const disk = await serveDiskStore(directory, 0);
  onTestFinished(() => disk.close());
  onTestFinished(() => void vi.useRealTimers());
  const configuration = { ...parseConfiguration(disk.variables), hosts: { own: "coordinator-1" } };
  const tests: Promise<unknown>[] = [];
  const cluster = { names: [], reports: async () => [], keepAlive: tests.push.bind(tests) };
  const context = { configuration, cluster, role: "viewer" } as never;
  async function after(ms: number) {
    vi.setSystemTime(Date.now() + ms);
    await Promise.all([readOverview(context), storeMetrics(context)]);
    await Promise.all(tests);
    const { findings } = await readOverview(context);
    const up = /^troika_file_store_up\S* (\d)$/m.exec(await storeMetrics(context))?.[1];
    return { up, found: findings.filter(({ code }) => code === "file-store-failing") };
  }
  expect(await after(0)).toEqual({ up: "1", found: [] });
  renameSync(directory, `${directory}.away`);
  const details = [expect.stringMatching(/^coordinator-1 cannot use its disk store \(.*no such file/)];
  for (const ms of [60_000, 3_600_000])
    expect(await after(ms)).toMatchObject({ up: "0", found: [{ urgent: true, details }] });
  renameSync(`${directory}.away`, directory);
  expect(await after(6_000)).toEqual({ up: "1", found: [] });
});

test.each([
  ["all writes succeed", 0],
  ["the first host's write is stored but reported as failed", 1],
  ["the second host's write is stored but reported as failed", 2],
])("no probe object is left in the bucket if %s", async (_, failing) => {
  const bucket = await newBucket();
  const settings = parseConfiguration(bucket.variables);
  const written = new Set<string>();
  bucket.disturb = (method, key, response) => {
    if (method === "PUT" && written.add(key).size === failing) response.statusCode = 400;
    return false;
  };
  const { outages } = await compareStores(settings, "coordinator-1", ["coordinator-2"], (_, probe) =>
    findProbe(settings, probe),
  );
  expect([written.size, outages.length]).toEqual([failing || 2, failing ? 1 : 0]);
  await expect.poll(() => [...bucket.objects.keys()]).toEqual([]);
});

test("a probe survives one SlowDown, but not a bucket that denies reads", async () => {
  const bucket = await newBucket();
  const outages = async () =>
    (await compareStores(parseConfiguration(bucket.variables), "one", [], async () => undefined)).outages;
  let requests = 0;
  bucket.disturb = (_, __, response) => requests++ === 0 && Boolean(response.writeHead(503).end());
  expect(await outages()).toEqual([]);
  bucket.disturb = (method, _, response) => method === "GET" && Boolean(response.writeHead(403).end());
  expect(await outages()).toEqual([expect.stringContaining("GET request failed with 403")]);
});

test("a later probe deletes those that were left behind, but not one that another host is using", async () => {
  const bucket = await newBucket();
  onTestFinished(() => void vi.useRealTimers());
  const settings = parseConfiguration(bucket.variables);
  for (const name of ["left", "in-use"]) {
    (bucket.objects as Map<string, Buffer>).set(`files/probe-${name}/0`, Buffer.from("probe"));
    await compareStores(settings, "one", [], async () => undefined);
    vi.setSystemTime(Date.now() + 600_000);
  }
  expect([...bucket.objects.keys()]).toEqual(["files/probe-in-use/0"]);
});
