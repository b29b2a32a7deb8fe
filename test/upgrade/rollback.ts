/**
 * `npm run trial -- rollback` upgrades three hosts and two pools from the last release one at a time, rolls
 * them back, upgrades them again and finalizes, all while a client submits tasks. No task may fail or be lost,
 * and the replicas must have the same data after each pass. It requires Git history and SeaweedFS (`WEED`).
 *
 * Each machine is a directory, in which we run the commands of docs/upgrade.md with real release archives. The
 * installers need systemd, so we restart the service in their place. The `install` trial runs them for real.
 */
import assert from "node:assert/strict";
import { type ChildProcess, execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { createClient, type StoredFile } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { commandsOf, examplesOf } from "../docs/examples.ts";
import { hashOfStored, seededBytes, TROIKA_TOKENS } from "../files/support.ts";
import { commitOf, LAST_RELEASE } from "../release/releases.ts";
import { checkOut } from "../support/checkout.ts";
import { killOnExit, removeOnExit } from "../support/children.ts";
import { REPLICAS } from "../support/cluster-controller.ts";
import { freePort } from "../support/ports.ts";
import { startS3 } from "../support/s3.ts";

const PATIENCE_MS = 180_000;
/** How many tasks must complete after each restart. */
const TASKS_PER_STEP = 8;
const OPEN_TASKS = 4;

const INSTALLER = /^sudo (troika hosts install|troika-pool --install \/etc\/troika\/pool)$/;

const run = promisify(execFile);
const root = removeOnExit(mkdtempSync(join(tmpdir(), "troika-rollback-")));

interface Release {
  readonly version: string;
  /** The directory that contains its archive. */
  readonly directory: string;
  /** The manual's commands that move a host, and a proving machine, to this release. */
  readonly forHost: readonly string[];
  readonly forPool: readonly string[];
}

/** Builds a checkout's archive with that checkout's own scripts. */
async function build(checkout: string): Promise<Pick<Release, "version" | "directory">> {
  const { version } = JSON.parse(readFileSync(join(checkout, "package.json"), "utf8"));
  const directory = mkdtempSync(join(root, "archive-"));
  const script = 'await (await import("./test/support/archive.ts")).buildArchive(process.argv[1])';
  await run(process.execPath, ["--input-type=module", "--eval", script, directory], { cwd: checkout });
  // Use the name in the manual. tar notices that the file is neither compressed nor necessarily for x64.
  renameSync(join(directory, "release.tar"), join(directory, `troika-${version}-linux-x64.tar.gz`));
  return { version, directory };
}

function commandsWith(fragment: string): readonly string[] {
  const block = examplesOf("upgrade").find(({ text }) => text.includes(fragment));
  assert.ok(block, `docs/upgrade.md no longer has an example with "${fragment}"`);
  return commandsOf(block.text);
}

const upgradePool = commandsWith("troika-pool --install");
const rollBack = commandsWith("# the previous release");
const released = await checkOut(commitOf(LAST_RELEASE), console.log, true);
const older: Release = {
  ...(await build(fileURLToPath(new URL("..", released.entry)))),
  forHost: rollBack,
  forPool: [...rollBack.slice(0, 1), ...upgradePool.slice(1)],
};
const newer: Release = {
  ...(await build(fileURLToPath(new URL("../..", import.meta.url)))),
  forHost: commandsWith("troika hosts install"),
  forPool: upgradePool,
};
const prefixOf = (machine: string): string => join(root, "prefixes", machine);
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
  command: string,
  args: readonly string[],
  variables = {},
): Promise<void> {
  await stop(name);
  const cwd = join(root, name);
  const env = { PATH: process.env.PATH, HOME: cwd, ...variables };
  const child = killOnExit(spawn(join(prefixOf(name), "bin", command), args, { cwd, env }));
  for (const output of [child.stdout, child.stderr])
    output.on("data", (text) => {
      logs += `${name}: ${text}`;
    });
  running.set(name, child);
}

const s3 = await startS3();
const port = await freePort(1);
const urls = REPLICAS.map((_, nth) => `http://127.0.0.${nth + 1}:${port}`);
// The hosts' and pools' files keep the last release's settings throughout, including those that have since gone.
const variables = { TROIKA_TOKENS, ...s3.variables };
writeFileSync(join(root, "variables.json"), JSON.stringify(variables));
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

/** Runs one of the manual's commands as if on `machine`, which has its own /usr/local. */
async function typeIn(machine: string, command: string, { directory }: Release): Promise<void> {
  const prefix = prefixOf(machine);
  mkdirSync(prefix, { recursive: true });
  const script = command.replace(/^sudo /, "").replaceAll("/usr/local", '"$PREFIX"');
  const variables = { TROIKA_URL: urls.join(), TROIKA_TOKEN: "root", HOME: root, PREFIX: prefix };
  await run("sh", ["-ec", script], {
    cwd: directory,
    env: { PATH: `${prefix}/bin:/usr/bin:/bin`, ...variables },
  });
}

/** The pool names, which also serve as their tokens. */
const POOLS = ["gpu", "cpu"];
for (const name of [...REPLICAS, ...POOLS]) await typeIn(name, rollBack[0] ?? "", older);
execFileSync(join(prefixOf(REPLICAS[0]), "bin/troika"), init, { cwd: root, env: { PATH: process.env.PATH } });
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

const restartHost = (name: string): Promise<void> => restart(name, "troika", ["serve", "."]);

function restartPool(name: string): Promise<void> {
  const copy = ["/bin/sh", "-c", 'sleep 1; cp "$0/data" "$1"', "{files}", "{output}"];
  mkdirSync(join(root, name), { recursive: true });
  writeFileSync(join(root, name, "provers.json"), JSON.stringify({ circuits: { copy: { run: copy } } }));
  const settings = {
    WORKER_ID: name,
    CONCURRENCY: "1",
    CIRCUITS: "copy,preimage",
    PROVERS_FILE: "provers.json",
  };
  return restart(name, "troika-pool", [], { TROIKA_URL: urls.join(), TROIKA_TOKEN: name, ...settings });
}

/** Runs the manual's commands on a machine. Like an operator, it repeats the check until that passes. */
async function follow(name: string, release: Release): Promise<void> {
  const isPool = POOLS.includes(name);
  for (const command of isPool ? release.forPool : release.forHost) {
    if (INSTALLER.test(command)) await (isPool ? restartPool(name) : restartHost(name).then(allHealthy));
    else if (command.includes("--check"))
      await eventually(command, () => typeIn(name, command, release).then(() => true), PATIENCE_MS);
    else await typeIn(name, command, release);
  }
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

async function moveTo(release: Release): Promise<void> {
  let isMoving = true;
  const load = Array.from({ length: OPEN_TASKS }, async () => {
    while (isMoving) await proveOne();
  });
  const work = (goal = completed.size + TASKS_PER_STEP) =>
    eventually("tasks are completed", async () => completed.size >= goal, PATIENCE_MS);
  const move = async () => {
    await work();
    for (const [nth, name] of REPLICAS.entries()) {
      await follow(name, release);
      const service = await fetch(`${urls[nth]}/`);
      assert.equal(((await service.json()) as { version: string }).version, release.version);
      await work();
      // Transfer leadership, so that each version gets to lead replicas on the other version. Also write a
      // checkpoint, so that each version has to read tables written by the other, and not just its log.
      await client.cluster.transferLeadership(name);
      await client.cluster.checkpoint();
      await work();
    }
    for (const name of POOLS) {
      await follow(name, release);
      await work();
    }
    isMoving = false;
  };
  await Promise.all([move(), ...load]);
  await requireSameData();
  console.log(
    `At ${release.version}, all ${submitted} tasks are completed, and the replicas have the same data.`,
  );
}

try {
  for (const name of REPLICAS) await restartHost(name);
  await allHealthy();
  await client.circuits.put("copy", { system: "external" });
  for (const name of POOLS) await restartPool(name);
  for (const release of [newer, older, newer]) await moveTo(release);
  const { rules } = await client.cluster.finalize();
  // Only restart this time, because unpacking would replace the files of the running version.
  await moveTo({ ...newer, forHost: newer.forHost.slice(1), forPool: newer.forPool.slice(1) });
  for (const replica of replicas) assert.equal((await replica.status()).versions.rules, rules);
  console.log(`The upgrade is finalized, with rules ${rules}.`);
  for (const name of [...POOLS, ...REPLICAS]) await stop(name);
} catch (error) {
  console.error(logs.slice(-5_000));
  throw error;
} finally {
  await s3.stop();
}
