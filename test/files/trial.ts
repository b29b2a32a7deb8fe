/**
 * `npm run trial -- bucket [--files 1000] [--outage-s 600]` runs clusters and pools on SeaweedFS, behind a proxy
 * that first fails one request in five, then stalls, and finally refuses everything.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs, promisify } from "node:util";
import { type Client, createClient, type StoredFile } from "../../src/client/index.ts";
import { RESPONSE_MS } from "../../src/files/requests.ts";
import { type Produce, runPool } from "../../worker-sim/pool/library.ts";
import { eventually } from "../cluster/harness.ts";
import { removeOnExit } from "../support/children.ts";
import { randomFaults, startFaultProxy } from "../support/fault-proxy.ts";
import { startS3 } from "../support/s3.ts";
import { startWorkerd } from "../support/workerd.ts";
import { hashOfStored, seededBytes, sha256Of } from "./support.ts";

const FAILING_SHARE = 0.2;
const RESUME_MS = 30_000;

const { values } = parseArgs({
  options: { files: { type: "string", default: "1000" }, "outage-s": { type: "string", default: "600" } },
});
const root = removeOnExit(mkdtempSync(join(tmpdir(), "troika-bucket-")));
const s3 = await startS3();
const over = new AbortController();
const endings: (() => unknown)[] = [() => s3.stop()];

/** Starts a cluster with a new bucket behind a proxy. */
async function startSite(name: string) {
  const proxy = await startFaultProxy(await s3.addBucket(name));
  const { url, close } = await startWorkerd({ ...proxy.variables, REPLICAS: "1", FILE_PART_KIB: "64" });
  endings.push(proxy.close, close);
  const client = createClient({ url });
  await client.circuits.list();
  const main = fileURLToPath(new URL("../../cli/main.ts", import.meta.url));
  return {
    url,
    proxy,
    client,
    /** Runs a command that must print no warning, and returns how many requests the store received. */
    async requestsFor(...words: string[]): Promise<number> {
      const before = proxy.requests.length;
      const { stderr } = await promisify(execFile)(process.execPath, [main, ...words, "--url", url]);
      assert.doesNotMatch(stderr, /warning/);
      return proxy.requests.length - before;
    },
    async has(prefix: string): Promise<boolean> {
      const listing = await s3.fetch(`/../${name}?list-type=2&prefix=files/${prefix}`);
      assert.equal(listing.status, 200);
      return (await listing.text()).includes("<Key>");
    },
  };
}

type Site = Awaited<ReturnType<typeof startSite>>;

async function backsUpAndRestores(): Promise<void> {
  const [old, calm, rough] = [await startSite("old"), await startSite("calm"), await startSite("rough")];
  const files: StoredFile[] = [];
  for (let nth = 0; nth < Number(values.files); nth++)
    files.push(await old.client.files.upload(seededBytes(`${nth}`, 2_000)));
  const [first, second] = [join(root, "first"), join(root, "second")];
  const usual = {
    backup: await old.requestsFor("backup", first),
    restore: await calm.requestsFor("import", first),
  };
  for (const { proxy } of [old, rough]) proxy.fault = randomFaults(FAILING_SHARE);
  const made = {
    backup: await old.requestsFor("backup", second),
    restore: await rough.requestsFor("import", second),
  };
  rough.proxy.fault = undefined;
  for (const { file_id, sha256 } of files) assert.equal(await hashOfStored(rough.client, file_id), sha256);
  for (const what of ["backup", "restore"] as const) {
    assert.ok(made[what] <= 2 * usual[what], `the ${what} made ${made[what]} requests`);
    console.log(`ok: the ${what} made ${made[what]} requests, instead of ${usual[what]}`);
  }
}

const reverse: Produce = async ({ files, output = "" }) =>
  writeFile(output, (await readFile(files?.data ?? "")).reverse());

function startPool({ url }: Site, name: string, prove: Produce): void {
  const options = { url, worker_id: name, artifacts_dir: join(root, name), drain_ms: 0, log: () => {} };
  const ended = runPool({ ...options, circuits: { [name]: prove }, signal: over.signal });
  endings.push(() => ended);
}

const inputOf = (seed: string): Uint8Array => seededBytes(seed, 300_000);

async function submit(client: Client, circuit: string, seed: string): Promise<string> {
  const data = await client.files.upload(inputOf(seed));
  return (await client.tasks.submit(circuit, { input: { seed }, files: { data } })).task_id;
}

async function requireResult(client: Client, taskId: string, seed: string): Promise<void> {
  const { status, proof } = await client.tasks.wait(taskId);
  assert.equal(status, "completed");
  assert.equal(await hashOfStored(client, (proof as StoredFile).file_id), sha256Of(inputOf(seed).reverse()));
}

async function provesAndErases(site: Site): Promise<void> {
  const { client, proxy } = site;
  proxy.fault = randomFaults(FAILING_SHARE);
  await client.circuits.put("reverse", { system: "external" });
  startPool(site, "reverse", reverse);
  const seeds = Array.from({ length: 20 }, (_, nth) => `task ${nth}`);
  await Promise.all(
    seeds.map(async (seed) => {
      const taskId = await submit(client, "reverse", seed);
      await requireResult(client, taskId, seed);
      await client.tasks.delete(taskId);
    }),
  );
  await eventually("the bucket is empty", async () => !(await site.has("")), 120_000);
  console.log(`ok: ${seeds.length} tasks completed, and their files were erased`);
}

async function survivesStalls(site: Site): Promise<void> {
  const { url, client, proxy } = site;
  proxy.fault = undefined;
  const upload = (seed: string) => client.files.upload(inputOf(seed));
  const [stuck, other, read] = [await upload("stuck"), await upload("other"), await upload("read")];
  proxy.fault = ({ key, isListing }) =>
    key.includes(isListing ? stuck.file_id : read.file_id) ? "stall" : undefined;
  const ended = assert.rejects(
    hashOfStored(createClient({ url, retry_for_ms: 0 }), read.file_id),
    /no data arrived/,
  );
  for (const { file_id } of [stuck, other]) await client.files.delete(file_id);
  await eventually("the other file is erased", async () => !(await site.has(other.file_id)), RESPONSE_MS / 2);
  const isReported = async () =>
    /failed to remove 1 deleted file \(no response/.test((await client.cluster.get()).warnings.join());
  await eventually("the stalled listing is reported", isReported, RESPONSE_MS + 15_000);
  await ended;
  proxy.fault = undefined;
  await eventually("the stuck file is erased", async () => !(await site.has(stuck.file_id)), 60_000);
  console.log("ok: a stalled listing was reported and held up no other file, and a stalled download ended");
}

async function resumesAfterOutage(site: Site): Promise<void> {
  const { client, proxy } = site;
  const key = await client.files.upload(inputOf("key"));
  await client.circuits.put("keyed", { system: "external", artifacts: { key } });
  await client.circuits.put("waiting", { system: "external" });
  const tasks = {
    keyed: await submit(client, "keyed", "keyed"),
    waiting: await submit(client, "waiting", "waiting"),
  };
  const deleted = await client.files.upload(inputOf("deleted"));
  const began = Promise.withResolvers<number>();
  startPool(site, "waiting", async (...job) => {
    await reverse(...job);
    proxy.fault = () => "slow-down";
    began.resolve(proxy.requests.length);
  });
  const before = await began.promise;
  startPool(site, "keyed", reverse);
  await client.files.delete(deleted.file_id);
  const minutes = Number(values["outage-s"]) / 60;
  await sleep(minutes * 60_000);
  assert.match((await client.overview()).file_store_error ?? "", /uploads keep failing .*503 SlowDown/);
  const rate = proxy.requests.slice(before).filter(({ method }) => method === "PUT").length / minutes;
  proxy.fault = undefined;
  const recovered = Date.now();
  await Promise.all([
    ...Object.entries(tasks).map(([seed, taskId]) => requireResult(client, taskId, seed)),
    eventually("the deleted file is erased", async () => !(await site.has(deleted.file_id)), RESUME_MS),
  ]);
  const resumedMs = Date.now() - recovered;
  console.log(
    `the waiting result made ${rate.toFixed(1)} requests a minute, and all had resumed after ${resumedMs} ms`,
  );
  assert.ok(rate < 10 && resumedMs < RESUME_MS);
  assert.equal((await client.overview()).file_store_error, undefined);
  console.log("ok: everything resumed after the outage");
}

try {
  await backsUpAndRestores();
  const site = await startSite("busy");
  await provesAndErases(site);
  await survivesStalls(site);
  await resumesAfterOutage(site);
} finally {
  over.abort();
  for (const end of endings.reverse()) await end();
}
