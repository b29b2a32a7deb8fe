/**
 * `npm run trial -- operations [CASE…] [--minutes 10]` runs batches of operations at full speed on three replicas that
 * share 128 MB, while tasks are submitted too. It fails after an election, a failed request or a crash.
 *
 * - `steady`: the operations have a short lifetime.
 * - `deletion`: the store is first filled to its limit. All of it is deleted as the load starts, and a backup runs.
 * - `replacement`: on three hosts, one loses its storage and must catch up while batches bring 1,000 a second.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { createClient } from "../src/client/index.ts";
import { eventually } from "../test/support/eventually.ts";
import { drive, type Http, httpTo, paced } from "../test/support/generator.ts";
import { startHosts } from "../test/support/hosts.ts";
import { PRODUCT_TIMING } from "../test/support/timing.ts";
import { untilReady } from "../test/support/troika.ts";
import { startWorkerd } from "../test/support/workerd.ts";
import { metric } from "./vitals.ts";
import { putOperations, submitNoop } from "./workloads.ts";

const STORED_MAX = 1_000_000;
const PREFILLED = 100_000;
const LIFETIME_MS = 10_000;
const VARIABLES = { ...PRODUCT_TIMING, BENCH: "on" };
const FAILURES = /stopping this instance|SQLITE|memory pressure|state: .*differs|damaged/;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { minutes: { type: "string", default: "10" } },
});
const seconds = 60 * Number(values.minutes);

async function storedAt(url: string, replica = "coordinator-1"): Promise<number> {
  return (
    metric(await (await fetch(`${url}/replicas/${replica}/metrics`)).text(), "troika_operations") ??
    Number.NaN
  );
}

async function fill(http: Http, count: number): Promise<void> {
  for (let sent = 0; sent < count; sent += 500) await putOperations(http, 500)(0);
}

/** Deletes a full store, and makes a backup while its records are being removed. */
async function deleteAll(url: string): Promise<void> {
  const began = performance.now();
  const listed = await fetch(`${url}/api/v1/operations?limit=1`);
  await listed.arrayBuffer();
  const through = listed.headers.get("x-raft-applied-index");
  assert.equal(
    (await fetch(`${url}/api/v1/operations?through=${through}`, { method: "DELETE" })).status,
    200,
  );
  const backup = await (await fetch(`${url}/api/v1/cluster/export`)).text();
  assert.match(backup, /\n{"type":"end".*\n$/);
  assert.ok(backup.split("\n").length < 10_000, "the backup contains deleted operations");
  assert.ok((await storedAt(url)) > STORED_MAX / 2, "the backup didn't overlap with the removal");
  void eventually(
    "the space has returned",
    async () => (await storedAt(url)) < STORED_MAX / 10,
    1_000 * seconds,
  ).then(() =>
    console.log(`nine tenths of the space returned in ${Math.round((performance.now() - began) / 1_000)} s`),
  );
}

async function underLoad(prepare: (http: Http) => Promise<void>): Promise<void> {
  const workerd = await startWorkerd(VARIABLES, [], undefined, 128);
  const [http, client] = [httpTo(workerd.url, 8), createClient({ url: workerd.url, retry_for_ms: 0 })];
  try {
    await untilReady(workerd.url);
    await prepare(http);
    const elections = () => workerd.logs.filter((line) => line.includes("leadership established")).length;
    const before = elections();
    assert.ok(before > 0);
    const [batches, tasks] = await Promise.all([
      drive(
        putOperations(http, 50, () => LIFETIME_MS),
        { connections: 2, seconds },
      ),
      paced(submitNoop(http), { connections: 4, seconds, per_second: 10 }),
    ]);
    assert.equal(elections(), before, "there was an election");
    assert.deepEqual(
      workerd.logs.filter((line) => FAILURES.test(line)),
      [],
    );
    assert.ok((await storedAt(workerd.url)) < STORED_MAX / 5 && (await client.ready()));
    const rate = Math.round(50 * batches.per_second);
    console.log(
      `${rate} operations a second, p99 ${batches.p99_ms} ms; ${tasks.count} tasks, p99 ${tasks.p99_ms} ms`,
    );
  } catch (error) {
    console.error(workerd.logs.slice(-20).join("\n"));
    throw error;
  } finally {
    await http.close();
    await workerd.close();
  }
}

async function replacement(): Promise<void> {
  const { hosts, group, logs, close } = await startHosts({ variables: VARIABLES });
  const http = httpTo(group.url, 8);
  try {
    await fill(http, PREFILLED);
    let isReplaced = false;
    const load = (async () => {
      while (!isReplaced)
        await paced(putOperations(http, 50), {
          connections: 4,
          seconds: 2,
          per_second: 20,
          warmup_seconds: 0,
        });
    })();
    const leader = await group.leader();
    const [name = "", host] = [...hosts].findLast(([one]) => one !== leader) ?? [];
    await host?.kill();
    await host?.loseStorage();
    await host?.start();
    const began = performance.now();
    try {
      await eventually("it reports its loss", async () =>
        /^storage lost/.test(`${(await group.client.health(name)).reason}`),
      );
      await group.client.cluster.add({ node_id: name });
      await eventually("it has caught up", () => group.client.cluster.promote(name), 300_000);
    } finally {
      isReplaced = true;
      await load;
    }
    const elapsedS = (performance.now() - began) / 1_000;
    const rate = Math.round(((await storedAt(group.url, leader)) - PREFILLED) / elapsedS);
    console.log(
      `the replacement was a voter after ${Math.round(elapsedS)} s, at ${rate} operations a second`,
    );
    await sleep(500);
    assert.equal(await storedAt(group.url, name), await storedAt(group.url, leader));
    assert.deepEqual(
      logs.filter((line) => FAILURES.test(line)),
      [],
    );
  } finally {
    await http.close();
    await close();
  }
}

const CASES: Readonly<Record<string, () => Promise<void>>> = {
  steady: () => underLoad(async () => {}),
  deletion: () =>
    underLoad(async (http) => {
      await fill(http, STORED_MAX);
      await assert.rejects(putOperations(http, 1)(0), /troika operations delete/);
      await deleteAll(http.url);
    }),
  replacement,
};

for (const name of positionals.length > 0 ? positionals : Object.keys(CASES)) {
  assert.ok(CASES[name], `the cases are ${Object.keys(CASES).join(", ")}`);
  console.log(`${name}:`);
  await CASES[name]();
}
