/**
 * Tests that a host can join only if it uses the cluster's file store, and that only a live replica can be
 * promoted.
 */
import { createHash } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, type TestContext, test, vi } from "vitest";
import { readSettings, readVariables } from "../../cli/host-settings/settings.ts";
import { callOwnReplica } from "../../cli/server/call-host.ts";
import { createClient } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { type MemoryBucket, startMemoryBucket } from "../support/memory-bucket.ts";
import { buildForOperator, ONE, Operator, THREE, TWO } from "./operator.ts";

vi.setConfig({ testTimeout: 150_000 });

const ALL = [ONE, TWO, THREE];
const NO_STORE = { S3_URL: "" };
const worker = await buildForOperator();
afterAll(() => rmSync(worker.directory, { recursive: true }));

/** Starts a bucket that rejects the access key `wrong`, and gives the key `reader` read-only access. */
async function bucketOf({ onTestFinished }: TestContext): Promise<MemoryBucket> {
  const bucket = await startMemoryBucket();
  bucket.disturb = (method, _, response) => {
    const [, key] = /Credential=(\w+)/.exec(response.req.headers.authorization ?? "") ?? [];
    const isDenied = key === "wrong" || (key === "reader" && method !== "GET");
    if (isDenied) response.writeHead(403).end("<Code>AccessDenied</Code>");
    return isDenied;
  };
  onTestFinished(bucket.close);
  return bucket;
}

async function restartWith(operator: Operator, name: string, more: Record<string, string>): Promise<void> {
  const file = operator.path(name, "variables.json");
  await operator.stop(name);
  writeFileSync(file, JSON.stringify({ ...readVariables(file), ...more }));
  await operator.start(name);
}

test.concurrent("a joining host must use the cluster's bucket, but may reach it through a different URL", async (context) => {
  const { expect } = context;
  const [bucket, other] = [await bucketOf(context), await bucketOf(context)];
  const operator = await Operator.found(context, worker, [ONE]);
  await operator.init([TWO, THREE]);
  const add = () => operator.cluster([ONE], "add", TWO, "--address", operator.address(TWO));
  await restartWith(operator, TWO, bucket.variables);
  await expect(add()).rejects.toThrow(/coordinator-2 has a bucket, but coordinator-1 has none.*S3_URL/);

  await restartWith(operator, ONE, bucket.variables);
  for (const [variables, reason] of [
    [NO_STORE, /coordinator-2 has no bucket.*S3_URL/],
    [other.variables, /coordinator-2 uses a different bucket.*S3_URL/],
    [{ ...bucket.variables, S3_ACCESS_KEY_ID: "wrong" }, /coordinator-2 cannot use its bucket.*403.*S3_URL/],
    [{ ...bucket.variables, S3_ACCESS_KEY_ID: "reader" }, /coordinator-2 cannot use its bucket.*PUT/],
  ] as const) {
    await restartWith(operator, TWO, variables);
    await expect(add()).rejects.toThrow(reason);
  }
  expect((await operator.client(ONE).cluster.get()).members).toHaveLength(1);

  const alias = { ...bucket.variables, S3_URL: `${bucket.variables.S3_URL}`.replace("bucket", "second") };
  await restartWith(operator, TWO, alias);
  await add();
  await restartWith(operator, TWO, other.variables);
  await expect(operator.cluster([ONE], "promote", TWO)).rejects.toThrow(
    "coordinator-2 uses a different bucket",
  );

  await restartWith(operator, TWO, alias);
  await operator.start(THREE);
  const names = [TWO, THREE].flatMap((name) => ["--name", `${name}=${operator.address(name)}`]);
  await expect(operator.cluster([ONE], "grow", ...names)).rejects.toThrow("coordinator-3 has no bucket");
  await restartWith(operator, THREE, bucket.variables);
  await operator.cluster([ONE], "grow", ...names);
  await operator.expectWhole(ALL);
  expect([...bucket.objects.keys(), ...other.objects.keys()]).toEqual([]);
});

test.concurrent("--check fails on every host while the members use different file stores", async (context) => {
  const { expect } = context;
  const [bucket, other] = [await bucketOf(context), await bucketOf(context)];
  const operator = await Operator.found(context, worker, ALL);
  async function expectFailure(reason: RegExp): Promise<void> {
    for (const name of [ONE, THREE]) {
      const check = () => operator.cluster([name], "--check").catch(String);
      await expect.poll(check, { timeout: 30_000 }).toMatch(reason);
      expect((await operator.client(name).overview()).refusals?.join()).toMatch(reason);
    }
  }
  await restartWith(operator, ONE, bucket.variables);
  await expectFailure(/has (no bucket|a bucket, but).*S3_URL/);
  await restartWith(operator, TWO, bucket.variables);
  await restartWith(operator, THREE, other.variables);
  await expectFailure(/uses a different bucket.*S3_URL/);
  // While the stores differ, the cluster advertises no client URLs, because a pool that switched hosts might
  // not find its task's files.
  const told = async () =>
    (await operator.client(ONE).cluster.get()).members.map((one) => one.client_urls?.length);
  expect(await told()).toEqual([0, 0, 0]);
  await restartWith(operator, THREE, { ...bucket.variables, S3_ACCESS_KEY_ID: "wrong" });
  await expectFailure(/coordinator-3 cannot use its bucket/);
  expect(await told()).toEqual([1, 1, 1]);
  await restartWith(operator, THREE, bucket.variables);
  await eventually("the check passes", () => operator.cluster(ALL, "--check"));
});

test.concurrent("pools don't trigger recurring bucket probes, and a bucket outage doesn't block replacing a replica", async (context) => {
  const { expect } = context;
  const bucket = await bucketOf(context);
  const operator = await Operator.found(context, worker, ALL, bucket.variables);
  const sha256 = createHash("sha256").update("of-a-pool").digest("hex");
  await operator.client(ONE).tokens.put("pool", { role: "prover", sha256 });
  const pool = createClient({ url: operator.url(ONE), token: "of-a-pool" });
  await eventually("the stores agree", () => operator.cluster([ONE], "--check"));
  let requests = 0;
  bucket.disturb = (_, __, response) => {
    requests++;
    response.writeHead(503).end("<Code>ServiceUnavailable</Code>");
    return true;
  };
  // Wait for the cached result of the bucket probe to expire.
  await sleep(5_100);
  await pool.cluster.get();
  expect.soft(requests).toBe(0);

  await operator.stop(THREE);
  operator.lose(THREE, "storage");
  await restartWith(operator, THREE, NO_STORE);
  await expect.soft(operator.cluster([ONE], "add", THREE)).rejects.toThrow("coordinator-3 has no bucket");
  await restartWith(operator, THREE, bucket.variables);
  await operator.admit([ONE], THREE);
  expect(await operator.client(ONE).cluster.get()).toMatchObject({ voters: 3, members: { length: 3 } });
  await expect(operator.cluster([ONE], "--check")).rejects.toThrow("cannot use its bucket");
});

test.concurrent("a single server reports its bucket's outage and recovery", async (context) => {
  const { expect } = context;
  const bucket = await bucketOf(context);
  const operator = await Operator.found(context, worker, [ONE], bucket.variables);
  const client = operator.client(ONE);
  const usual = bucket.disturb;
  bucket.disturb = (_, __, response) =>
    response.writeHead(503).end("<Code>ServiceUnavailable</Code>") && true;
  const check = () => operator.cluster([ONE], "--check").catch(String);
  await expect.poll(check, { timeout: 30_000 }).toContain("degraded: files cannot be stored or read");
  expect(await check()).not.toMatch(/new tasks|restart/);
  expect((await client.overview()).file_store_error).toMatch(/coordinator-1 cannot use its bucket.*503/);
  await expect
    .poll(() => client.metrics(), { timeout: 30_000 })
    .toContain('troika_file_store_up{node="coordinator-1"} 0');
  await operator.submit(ONE);
  bucket.disturb = usual;
  await expect.poll(check, { timeout: 30_000 }).toMatch(/^healthy/);
  await expect
    .poll(() => client.metrics(), { timeout: 30_000 })
    .toContain('troika_file_store_up{node="coordinator-1"} 1');
});

test.concurrent("the cluster status shows the address of a host that is down, and /health identifies the responding host", async (context) => {
  const { expect } = context;
  const operator = await Operator.found(context, worker, ALL);
  await operator.stop(THREE);
  const address = operator.address(THREE);
  const shown = () => operator.cluster([ONE]).catch(String);
  await expect.poll(shown, { timeout: 30_000 }).toMatch(new RegExp(`${THREE} .* ${address}`));
  const { replicas } = await operator.client(ONE).overview();
  expect(replicas.find(({ node_id }) => node_id === THREE)).toMatchObject({
    problem: "replica-unreachable",
    address,
  });
  for (const name of [ONE, TWO]) expect((await operator.client(name).health()).host).toBe(name);
});

test.concurrent("a member can't be promoted if it is down or has lost its storage", async (context) => {
  const { expect } = context;
  const operator = await Operator.found(context, worker, ALL);
  const { cluster } = operator.client(ONE, 0);
  const refusal = () => cluster.promote(THREE).then(JSON.stringify, String);
  await operator.stop(THREE);
  operator.lose(THREE, "storage");
  await operator.submit(ONE);
  await expect(cluster.add({ node_id: THREE })).rejects.toThrow("is not responding");
  expect(await refusal()).toMatch(/coordinator-3 is not responding.*no replacement was added/);

  await operator.start(THREE);
  expect(await refusal()).toMatch(/coordinator-3 has lost its storage.*cluster add coordinator-3/);
  await operator.cluster([ONE], "add", THREE);
  // Lose the replacement's storage too, before it is promoted.
  await operator.stop(THREE);
  operator.lose(THREE, "storage");
  await operator.start(THREE);
  expect(await refusal()).toMatch(/coordinator-3 has lost its storage/);

  await operator.admit([ONE], THREE);
  expect(await operator.cluster([ONE], "promote", THREE)).toContain("is a voter");
  await operator.expectWhole(ALL);
});

test.concurrent("two learners are promoted together or not at all", async (context) => {
  const { expect } = context;
  const operator = await Operator.found(context, worker, [ONE]);
  await operator.init([TWO, THREE]);
  await operator.start(TWO, THREE);
  for (const name of [TWO, THREE])
    await operator.cluster([ONE], "add", name, "--address", operator.address(name));
  const leader = { directory: operator.path(ONE), settings: readSettings(operator.path(ONE)) };
  const promote = () =>
    callOwnReplica(leader, "/membership", { change: "promote", node_id: TWO, with: THREE }, 60_000);
  const voters = async () => (await operator.client(ONE).cluster.get()).voters;

  await operator.stop(THREE);
  expect(await promote()).toMatchObject({ type: "change-refused", code: "learner-behind" });
  expect(await voters()).toBe(1);
  await operator.start(THREE);
  await eventually("both have caught up", async () => (await promote()).type === "changed");
  expect(await voters()).toBe(3);
});
