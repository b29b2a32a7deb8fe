/**
 * `npm run trial -- rollback` upgrades three hosts and two pools from the last release one at a time, rolls
 * them back, upgrades them again and finalizes, all while a client submits tasks. Each process runs its
 * version's CLI in its own directory. No task may fail or be lost, and the replicas must have the same data
 * after each pass. It requires Git history and SeaweedFS (`WEED`).
 */
import assert from "node:assert/strict";
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { createClient, type StoredFile } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { hashOfStored, seededBytes, TROIKA_TOKENS } from "../files/support.ts";
import { COMMITS } from "../release/releases.ts";
import { checkOut } from "../support/checkout.ts";
import { killOnExit, removeOnExit } from "../support/children.ts";
import { REPLICAS } from "../support/cluster-controller.ts";
import { freePort } from "../support/ports.ts";
import { startS3 } from "../support/s3.ts";

const PATIENCE_MS = 180_000;
/** How many tasks must complete after each restart. */
const TASKS_PER_STEP = 8;
const OPEN_TASKS = 4;

const older = fileURLToPath(new URL("..", (await checkOut(COMMITS.at(-1) ?? "", console.log, true)).entry));
const newer = fileURLToPath(new URL("../..", import.meta.url));
const versionOf = (checkout: string): string =>
  JSON.parse(readFileSync(join(checkout, "package.json"), "utf8")).version;
const root = removeOnExit(mkdtempSync(join(tmpdir(), "troika-rollback-")));
const running = new Map<string, ChildProcess>();
let logs = "";

async function stop(name: string): Promise<void> {
  const child = running.get(name);
  if (child === undefined) return;
  assert.ok(child.kill("SIGTERM"), `${name} has ended by itself`);
  assert.deepEqual(await once(child, "exit"), [0, null], `the exit of ${name}`);
}

async function restart(
  name: string,
  checkout: string,
  args: readonly string[],
  variables = {},
): Promise<void> {
  await stop(name);
  const cwd = join(root, name);
  const env = { PATH: process.env.PATH, HOME: cwd, ...variables };
  const child = killOnExit(spawn(process.execPath, [join(checkout, "cli/main.ts"), ...args], { cwd, env }));
  for (const output of [child.stdout, child.stderr])
    output.on("data", (text) => {
      logs += `${name}: ${text}`;
    });
  running.set(name, child);
}

const s3 = await startS3();
const port = await freePort(1);
const urls = REPLICAS.map((_, nth) => `http://127.0.0.${nth + 1}:${port}`);
writeFileSync(join(root, "variables.json"), JSON.stringify({ TROIKA_TOKENS, ...s3.variables }));
const names = REPLICAS.flatMap((name, nth) => ["--name", `${name}=http://127.0.0.${nth + 1}:${port + 1}`]);
const init = [
  "hosts",
  "init",
  "hosts",
  "--variables",
  "variables.json",
  "--public-port",
  `${port}`,
  ...names,
];
execFileSync(process.execPath, [join(older, "cli/main.ts"), ...init], { cwd: root, env: {} });
for (const name of REPLICAS) cpSync(join(root, "hosts", name), join(root, name), { recursive: true });

const client = createClient({ urls, token: "root", retry_for_ms: PATIENCE_MS });
const replicas = REPLICAS.map((name, nth) =>
  createClient({ url: `${urls[nth]}/replicas/${name}`, token: "root" }),
);
const allHealthy = () =>
  eventually(
    "all hosts are healthy",
    async () =>
      (await Promise.all(replicas.map((one) => one.health()))).every(({ status }) => status === "healthy"),
    PATIENCE_MS,
  );

/** The pool names, which also serve as their tokens. */
const POOLS = ["gpu", "cpu"];
function restartPool(name: string, checkout: string): Promise<void> {
  const run = ["/bin/sh", "-c", 'sleep 1; cp "$0/data" "$1"', "{files}", "{output}"];
  mkdirSync(join(root, name), { recursive: true });
  writeFileSync(join(root, name, "provers.json"), JSON.stringify({ circuits: { copy: { run } } }));
  const settings = {
    WORKER_ID: name,
    CONCURRENCY: "1",
    CIRCUITS: "copy,preimage",
    PROVERS_FILE: "provers.json",
  };
  return restart(name, checkout, ["pool"], { TROIKA_URL: urls.join(), TROIKA_TOKEN: name, ...settings });
}

let submitted = 0;
/** Maps each completed task to the expected hash of its result, if the result is a file. */
const completed = new Map<string, string | undefined>();

async function proveOne(): Promise<void> {
  const nth = ++submitted;
  const data = nth % 2 === 0 ? await client.files.upload(seededBytes(`${nth}`, 50_000)) : undefined;
  const { task_id } = await (data
    ? client.tasks.submit("copy", { input: { nth }, files: { data } })
    : client.tasks.submit("preimage", { preimage: ["7", `${nth}`] }));
  const task = await client.tasks.wait(task_id, { timeout_ms: PATIENCE_MS });
  assert.deepEqual([task.status, task.attempts_spent], ["completed", 0], JSON.stringify(task));
  completed.set(task_id, data?.sha256);
  await client.events.append({ Critical: { Proved: { task_id } } });
  await sleep(250);
}

async function requireSameData(): Promise<void> {
  const dataOf = async ({ cluster }: typeof client) => {
    const lines: string[] = [];
    for await (const line of cluster.export({ consistency: "stale" })) lines.push(line);
    return { index: JSON.parse(lines[0] ?? "").applied_index, lines: lines.slice(1).sort() };
  };
  let all: Awaited<ReturnType<typeof dataOf>>[] = [];
  await eventually(
    "the replicas are at the same entry",
    async () => {
      all = await Promise.all(replicas.map(dataOf));
      return all.every(({ index }) => index === all[0]?.index);
    },
    PATIENCE_MS,
  );
  for (const { lines } of all) {
    assert.deepEqual(lines, all[0]?.lines);
    for (const type of ["task", "event"])
      assert.equal(lines.filter((line) => JSON.parse(line).type === type).length, submitted, `${type}s`);
  }
  assert.doesNotMatch(logs, /state: .*differ|stopping this instance/);
  for (const [taskId, sha256] of completed) {
    const { status, proof } = await client.tasks.get(taskId);
    assert.equal(status, "completed");
    if (sha256) assert.equal(await hashOfStored(client, (proof as StoredFile).file_id), sha256);
  }
}

async function moveTo(checkout: string): Promise<void> {
  let isMoving = true;
  const load = Array.from({ length: OPEN_TASKS }, async () => {
    while (isMoving) await proveOne();
  });
  const work = (goal = completed.size + TASKS_PER_STEP) =>
    eventually("tasks are completed", async () => completed.size >= goal, PATIENCE_MS);
  const move = async () => {
    await work();
    for (const [nth, name] of REPLICAS.entries()) {
      await restart(name, checkout, ["serve", "."]);
      await allHealthy();
      const service = await fetch(`${urls[nth]}/`);
      assert.equal(((await service.json()) as { version: string }).version, versionOf(checkout));
      await work();
      // Transfer leadership, so that each version gets to lead replicas on the other version. Also write a
      // checkpoint, so that each version has to read tables written by the other, and not just its log.
      await client.cluster.transferLeadership(name);
      await client.cluster.checkpoint();
      await work();
    }
    for (const name of POOLS) {
      await restartPool(name, checkout);
      await work();
    }
    isMoving = false;
  };
  await Promise.all([move(), ...load]);
  await requireSameData();
  console.log(
    `At ${versionOf(checkout)}, all ${submitted} tasks are completed, and the replicas have the same data.`,
  );
}

try {
  for (const name of REPLICAS) await restart(name, older, ["serve", "."]);
  await allHealthy();
  await client.circuits.put("copy", { system: "external" });
  for (const name of POOLS) await restartPool(name, older);
  for (const checkout of [newer, older, newer]) await moveTo(checkout);
  const { rules } = await client.cluster.finalize();
  await moveTo(newer);
  for (const replica of replicas) assert.equal((await replica.status()).versions.rules, rules);
  console.log(`The upgrade is finalized, with rules ${rules}.`);
  for (const name of [...POOLS, ...REPLICAS]) await stop(name);
} catch (error) {
  console.error(logs.slice(-5_000));
  throw error;
} finally {
  await s3.stop();
}
