/**
 * `npm run trial -- slow-links [CASE…] [--released NAME,…]` tests three hosts that communicate over real TCP,
 * on delayed and throttled links between network namespaces. Hosts listed in `--released` run the last
 * release. Requires root, vde-switch and vde-wirefilter.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs, promisify } from "node:util";
import { buildWorker, HOST_WORKER } from "../../cli/worker/build-worker.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { commitOf, LAST_RELEASE } from "../release/releases.ts";
import { checkOut } from "../support/checkout.ts";
import { removeOnExit } from "../support/children.ts";
import { REPLICAS } from "../support/cluster-controller.ts";
import { eventually } from "../support/eventually.ts";
import { type BuiltWorker, buildHostWorker, type Hosts, startHosts } from "../support/hosts.ts";

interface Line {
  readonly profile: string;
  readonly round_trip_ms: number;
  readonly mbit_per_s: number;
}

const GEO: Line = { profile: "geo", round_trip_ms: 300, mbit_per_s: 4 };
const THIN: Line = { profile: "balanced", round_trip_ms: 20, mbit_per_s: 4 };
const TASK_BYTES = 1_000_000;
const PATIENCE_MS = 90_000;
const MAIN = fileURLToPath(new URL("../../cli/main.ts", import.meta.url));

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { released: { type: "string" }, "queue-ms": { type: "string", default: "100" } },
});
const released = values.released?.split(",") ?? [];
const upgraded = REPLICAS.filter((name) => !released.includes(name));
const temporary = () => removeOnExit(mkdtempSync(join(tmpdir(), "troika-links-")));
const worker = await buildHostWorker(temporary());
const releasedWorker = released.length > 0 ? await buildRelease() : worker;

async function buildRelease(): Promise<BuiltWorker> {
  const { entry } = await checkOut(commitOf(LAST_RELEASE), console.log);
  const directory = temporary();
  return {
    directory,
    wasm: await buildWorker(fileURLToPath(new URL(`../${HOST_WORKER}`, entry)), directory),
  };
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return Math.round(performance.now() - began);
}

class Cluster {
  readonly hosts: Hosts;

  constructor(hosts: Hosts) {
    this.hosts = hosts;
  }

  host(name: string) {
    return this.hosts.hosts.get(name) ?? assert.fail(`there is no host ${name}`);
  }

  at(name: string, retryForMs = 0): Client {
    return createClient({ url: this.host(name).url, retry_for_ms: retryForMs });
  }

  start(name: string): Promise<void> {
    return this.host(name).start(released.includes(name) ? releasedWorker : worker);
  }

  async slowDown({ round_trip_ms, mbit_per_s }: Line): Promise<void> {
    await this.hosts.links?.delay(round_trip_ms);
    this.hosts.links?.throttle(mbit_per_s, Number(values["queue-ms"]));
  }

  /** Waits for a write to succeed, then returns the leader and its two followers. */
  async roles(): Promise<readonly [string, string, string]> {
    await eventually(
      "a write",
      () => this.at(REPLICAS[0]).tasks.submit("small", { input: { n: 0 } }),
      PATIENCE_MS,
    );
    const leader = await this.hosts.group.leader();
    const [one = "", other = ""] = [...upgraded, ...released].filter((name) => name !== leader);
    return [leader, one, other];
  }

  submitLarge(name: string) {
    return this.at(name).tasks.submit("large", {
      input: { data: randomBytes(TASK_BYTES / 2).toString("hex") },
    });
  }
}

/**
 * Submits one large task through the leader's host and one through a follower's, while another client keeps
 * writing.
 */
async function largeTasks(cluster: Cluster, line: Line): Promise<void> {
  await cluster.slowDown(line);
  const [leader, follower] = await cluster.roles();
  const term = async () => (await cluster.at(leader).status(leader)).current_term;
  const termBefore = await term();
  // The leader's link has to carry the task twice, once for each follower.
  const transferMs = (2 * 8 * TASK_BYTES) / line.mbit_per_s / 1_000;
  for (const through of [leader, follower]) {
    let isOver = false;
    const waits: number[] = [];
    const writeSmall = async (): Promise<void> => {
      const client = cluster.at(leader, 15_000);
      for (; !isOver; await sleep(100))
        waits.push(await timed(() => client.tasks.submit("small", { input: { n: 0 } })));
    };
    const large = timed(() => cluster.submitLarge(through)).finally(() => {
      isOver = true;
    });
    const [acceptedMs] = await Promise.all([large, writeSmall()]);
    const longestMs = Math.max(...waits);
    console.log(`  through ${through}: accepted after ${acceptedMs} ms, others waited up to ${longestMs} ms`);
    assert.ok(longestMs < 2 * transferMs, `the transfer needs only ${transferMs} ms`);
  }
  const [client, bootId] = [cluster.at(follower), "boot"];
  const { vk_hash } = await client.circuits.get("large");
  await client.workers.register({
    worker_id: "w",
    boot_id: bootId,
    circuits: [{ name: "large", vk_hash }],
    max_concurrent_tasks: 2,
  });
  const pull = async () =>
    assert.ok((await client.workers.pull("w", { boot_id: bootId, max: 2 })).length > 0);
  console.log(`  pulled through ${follower} in ${await timed(pull)} ms`);
  assert.equal(await term(), termBefore, "there was an election");
}

async function snapshot(cluster: Cluster, line: Line): Promise<void> {
  const [leader, follower] = await cluster.roles();
  await cluster.host(follower).kill();
  for (let task = 0; task < 3; task++) await cluster.submitLarge(leader);
  for (let task = 0; task < 30; task++)
    await cluster.at(leader).tasks.submit("small", { input: { n: task } });
  await cluster.at(leader).cluster.checkpoint();
  const { commit_index } = await cluster.at(leader).status(leader);
  await cluster.slowDown(line);
  await cluster.start(follower);
  const hasAll = async () => (await cluster.at(follower).status(follower)).applied_index >= commit_index;
  console.log(`  3 MB arrived in ${await timed(() => eventually("the snapshot", hasAll, PATIENCE_MS))} ms`);
  assert.match(cluster.hosts.logs.join("\n"), /snapshot: installed/);
}

async function tooDistant(cluster: Cluster, line: Line): Promise<void> {
  await cluster.slowDown(line);
  await Promise.all(REPLICAS.map((name) => cluster.host(name).kill()));
  await Promise.all(REPLICAS.map((name) => cluster.start(name)));
  // A replica starts on its first request, so send one, as `troika serve` does.
  for (const name of REPLICAS) await eventually("a start", () => cluster.at(name).status(name), PATIENCE_MS);
  const advice = /a round trip from \S+ to \S+ takes \d+ ms.*set PROFILE=geo.*/;
  await eventually("the advice in the log", () => advice.test(cluster.hosts.logs.join("\n")), PATIENCE_MS);
  const command = [MAIN, "cluster", "--url", cluster.host(REPLICAS[0]).url];
  const { stdout } = await promisify(execFile)(process.execPath, command);
  console.log(stdout.trimEnd().replaceAll(/^/gm, "  "));
  assert.match(stdout, advice);
}

/** Checks that failover works at the longest round trip that the profile supports. */
async function atTheLimit(cluster: Cluster, line: Line): Promise<void> {
  await cluster.slowDown(line);
  const [leader, follower] = await cluster.roles();
  await cluster.host(leader).kill();
  const write = () => cluster.at(follower, 30_000).tasks.submit("small", { input: { n: 0 } });
  console.log(`  writes again after ${await timed(write)} ms`);
  for (let task = 0; task < 5; task++)
    await cluster.at(follower).tasks.submit("small", { input: { n: task } });
}

const CASES: Readonly<Record<string, readonly [typeof snapshot, Line]>> = {
  geo: [largeTasks, GEO],
  thin: [largeTasks, THIN],
  "geo-snapshot": [snapshot, { ...GEO, mbit_per_s: 1 }],
  "thin-snapshot": [snapshot, { ...THIN, mbit_per_s: 1 }],
  distant: [tooDistant, { ...THIN, round_trip_ms: 320 }],
  "very-distant": [tooDistant, { ...THIN, round_trip_ms: 700 }],
  "balanced-limit": [atTheLimit, { ...THIN, round_trip_ms: 200 }],
  "geo-limit": [atTheLimit, { ...GEO, round_trip_ms: 1_000 }],
};

for (const name of positionals.length > 0 ? positionals : Object.keys(CASES)) {
  const [run, line] = CASES[name] ?? assert.fail(`the cases are ${Object.keys(CASES).join(", ")}`);
  console.log(`${name}: ${line.profile}, round trips of ${line.round_trip_ms} ms, ${line.mbit_per_s} Mbit/s`);
  const variables = { PROFILE: line.profile, ...(run === snapshot && { LOG_TAIL_ENTRIES: "5" }) };
  // Bootstrap with the released version, because it can't join a cluster that started with a newer state
  // machine version.
  const cluster = new Cluster(await startHosts({ links: true, worker: releasedWorker, variables }));
  try {
    for (const name of released.length > 0 ? upgraded : []) {
      await cluster.host(name).kill();
      await cluster.start(name);
      await cluster.hosts.group.ready();
      // Make an upgraded host the leader, because the leader decides how entries are sent.
      await cluster.hosts.group.client.cluster.transferLeadership(name);
    }
    for (const circuit of ["small", "large"])
      await cluster.hosts.group.client.circuits.put(circuit, {
        system: "sp1",
        program_vkey: `0x00${"b".repeat(62)}`,
      });
    await run(cluster, line);
  } catch (error) {
    console.error(
      cluster.hosts.logs
        .filter((text) => !text.includes("router"))
        .slice(-15)
        .join("\n"),
    );
    console.error(`${name} failed: ${error instanceof Error ? error.message : error}`);
    process.exitCode = 1;
  } finally {
    await cluster.hosts.close();
  }
}
process.exit();
