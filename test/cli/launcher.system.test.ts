/**
 * Runs the README's commands as child processes, and checks their output and exit codes, and that they leave
 * no processes behind. Wrangler, the replicas and the proofs are real, but use their own state directory and
 * ports.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, utimesSync } from "node:fs";
import { createServer } from "node:net";
import { networkInterfaces, tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { eventually } from "../cluster/harness.ts";
import { hashOfStored, seededBytes } from "../files/support.ts";
import { areFree, freeClusterPort } from "../support/cluster-port.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const TROIKA = join(ROOT, "cli/troika.js");
/**
 * The startup timeout. It exceeds the launcher's own timeouts: 90 s for the cluster, plus 120 s for a
 * low-priority pool to prove the sample task.
 */
const UP_MS = 240_000;
const LONG = { timeout: 600_000 };

let state: string;
let port: number;
const processes: ChildProcess[] = [];

interface Command {
  readonly process: ChildProcess;
  readonly output: () => string;
  readonly exit: Promise<number | null>;
}

function troika(...args: readonly string[]): Command {
  const child = spawn(process.execPath, ["--no-warnings", TROIKA, ...args], {
    stdio: ["ignore", "pipe", "pipe"],
  });
  processes.push(child);
  let output = "";
  child.stdout.on("data", (chunk: Buffer) => {
    output += chunk.toString();
  });
  child.stderr.on("data", (chunk: Buffer) => {
    output += chunk.toString();
  });
  const exit = once(child, "close").then(([code]) => code as number | null);
  return { process: child, output: () => output, exit };
}

function start(...flags: readonly string[]): Command {
  const threads = flags.includes("--no-pool") ? [] : ["--threads", "1"];
  return troika("start", "--state", state, "--port", String(port), ...threads, ...flags);
}

/** Runs a command to completion, and returns its exit code and output. */
async function run(
  ...args: readonly string[]
): Promise<{ readonly code: number | null; readonly output: string }> {
  const { exit, output } = troika(...args);
  return { code: await exit, output: output() };
}

function prints({ process, output }: Command, text: string): Promise<boolean> {
  const program = { hasExited: () => process.exitCode !== null, output };
  return eventually(`the command prints "${text}"`, () => output().includes(text), UP_MS, program);
}

function poolLog(): string {
  const path = join(state, "3", "logs", "pool.log");
  return existsSync(path) ? readFileSync(path, "utf8") : "";
}

/**
 * Lists the processes left over from this file's clusters. Wrangler and its guard have the state directory in
 * their arguments, and pools log their PIDs.
 */
function left(): readonly string[] {
  const rows = execFileSync("ps", ["-A", "-ww", "-o", "pid=,args="], { encoding: "utf8" }).split("\n");
  const pools = new Set([...poolLog().matchAll(/ started .* pid=(\d+)$/gm)].map(([, pid]) => pid));
  return rows.filter((row) => {
    const pid = row.trim().split(" ")[0];
    return row.includes(state) || (row.includes("troika.js pool") && pools.has(pid));
  });
}

async function nothingLeft(): Promise<void> {
  const asked = Date.now();
  while (left().length > 0 || !(await areFree(port))) {
    if (Date.now() - asked > 30_000) throw new Error(`still there:\n${left().join("\n")}`);
    await sleep(50);
  }
}

beforeAll(async () => {
  state = mkdtempSync(join(tmpdir(), "troika-launcher-"));
  port = await freeClusterPort();
});
/** Stop leftover processes, so that a failed test doesn't break the next one. */
afterEach(async () => {
  for (const child of processes.splice(0)) if (child.exitCode === null) child.kill("SIGTERM");
  await nothingLeft();
});
afterAll(() => rmSync(state, { recursive: true, force: true }));

test(
  "the demo proves the sample task, prints each step, exits with 0 and leaves no processes behind",
  LONG,
  async () => {
    const { code, output } = await run(
      "demo",
      "--state",
      state,
      "--port",
      String(port),
      "--replicas",
      "1",
      "--threads",
      "1",
    );
    expect(output).toMatch(
      /starting .*ready .*accepted .*assigned .*proved .*verified .*committed .*on 1 of 1 replicas.*pi_a.*stopped/s,
    );
    expect(code).toBe(0);
    expect(left()).toEqual([]);
    expect(await areFree(port)).toBe(true);
  },
);

test("a failed sample task is a warning for start, and an error for the demo", LONG, async () => {
  const flags = ["--state", join(state, "sample"), "--port", String(port), "--replicas", "1"];
  const { circuits, tasks } = createClient({ url: `http://localhost:${port}` });
  const pausing = troika("start", ...flags, "--no-pool");
  await prints(pausing, "no pool");
  await circuits.pause("merkle");
  pausing.process.kill("SIGTERM");
  await pausing.exit;

  async function withCanceledSample(name: string): Promise<Command> {
    const command = troika(name, ...flags, "--threads", "1");
    await prints(command, "a Merkle proof over");
    await tasks.cancel(/accepted +task (\S+),/.exec(command.output())?.[1] ?? "");
    return command;
  }
  expect(await (await withCanceledSample("demo")).exit).toBe(1);
  const started = await withCanceledSample("start");
  await prints(started, "curl");
  expect(started.output()).toMatch(/warning +The sample task .* didn't complete/);
  await circuits.resume("merkle");
  const { task_id } = await tasks.submitMerkle({ leaves: ["0x12"] });
  expect(await tasks.wait(task_id)).toMatchObject({ status: "completed" });
});

test("a wrong flag prints an error and the usage, and exits with 2", async () => {
  const { code, output } = await run("demo", "--replicas", "two");
  expect(code).toBe(2);
  expect(output).toMatch(/^troika: --replicas is "two", but it must be 1, 3, 5 or 7\.\n\nusage:/);
});

test("a port in use prints an error and exits with 1", async () => {
  const squatter = createServer().listen(port + 11, "127.0.0.1");
  await once(squatter, "listening");
  const { exit, output } = start();
  expect(await exit).toBe(1);
  expect(output()).toMatch(
    `troika: Port ${port + 11}, which coordinator-2 needs, is in use by another program`,
  );
  squatter.close();
  await once(squatter, "close");
});

test("commands report that no cluster is running", async () => {
  expect(await run("status", "--state", state)).toMatchObject({
    code: 1,
    output: expect.stringContaining("No local cluster is running. Start one with `npm start`"),
  });
});

test.runIf(process.platform === "linux").each(["SIGTERM", "SIGKILL"] as const)(
  "all processes of npm start exit when only npm receives %s",
  async (signal) => {
    const flags = ["--state", state, "--port", String(port), "--replicas", "1", "--no-pool"];
    const npm = spawn("npm", ["start", "--", ...flags], { cwd: join(TROIKA, "../.."), stdio: "ignore" });
    processes.push(npm);
    // Probe over HTTP. Checking the port by binding it could take it just when the launcher needs it.
    await eventually("the launcher responds", () => fetch(`http://127.0.0.1:${port}/livez`), 90_000);
    npm.kill(signal);
    await once(npm, "exit");
    await nothingLeft();
  },
);

test(
  "a new state directory uses the disk store, while an older one keeps using emulated R2",
  LONG,
  async () => {
    const persisted = join(state, "1", "state");
    const pathsAfterUpload = async (...flags: readonly string[]): Promise<string> => {
      const cluster = start("--replicas", "1", "--no-pool", ...flags);
      await prints(cluster, "Try next");
      const client = createClient({ url: `http://127.0.0.1:${port}` });
      const { file_id, sha256 } = await client.files.upload(seededBytes(flags.join(), 1_000));
      expect(await hashOfStored(client, file_id)).toBe(sha256);
      // Secrets must not appear in process arguments, which every user on the machine can read.
      expect(left().join()).not.toMatch(/DISK_STORE|LAUNCHER_SECRET/);
      cluster.process.kill("SIGTERM");
      expect(await cluster.exit).toBe(0);
      return readdirSync(persisted, { recursive: true }).join("\n");
    };
    const fresh = await pathsAfterUpload("--fresh");
    expect(fresh).toMatch(/^store\/files\/.+\/0\./m);
    expect(fresh).not.toMatch(/observability|blobs/);
    rmSync(join(persisted, "store"), { recursive: true });
    expect(await pathsAfterUpload()).toMatch(/r2\/.*blobs\//);
  },
);

test("the terminal reports each change in the cluster once, and lets it go idle", LONG, async () => {
  const cluster = start("--fresh", "--no-pool");
  await prints(cluster, "Try next");
  const url = `http://127.0.0.1:${port}`;
  const client = createClient({ url });
  const changes = () =>
    Array.from(
      cluster.output().matchAll(/s {2}(leader|replica|partition|no quorum|recovered) +(.*)/g),
      (line) => line.slice(1).join(": "),
    );
  let seen = 0;
  async function expectChanges(...expected: readonly string[]): Promise<void> {
    await expect
      .poll(() => changes().slice(seen), { timeout: 30_000 })
      .toEqual(expected.map((line) => expect.stringMatching(line)));
    seen += expected.length;
  }
  const fault = (name: string, action: string) =>
    fetch(`${url}/api/v1/faults/${name}`, { method: "POST", body: JSON.stringify({ action }) });
  const write = () => client.events.append({ Critical: { Written: {} } });

  await expectChanges("^leader: coordinator-");
  const first = (await client.status()).current_leader ?? "";
  await fault(first, "stop");
  await write();
  await expectChanges(`^replica: ${first} is stopped`, `^leader: (?!${first})`);
  await fault(first, "start");
  await expectChanges(`^recovered: ${first} `);
  await fault(first, "isolate");
  await expectChanges(`^partition: ${first} `);
  const second = (await client.status()).current_leader ?? "";
  await fault(second, "stop");
  await expectChanges(`^replica: ${second} is stopped`, "^no quorum: ");
  await fault(first, "heal");
  await write();
  await expectChanges(`^recovered: ${first} `, "^recovered: the cluster has a quorum again.* is the leader");
  await fault(second, "start");
  await expectChanges(`^recovered: ${second} `);

  // Polling would keep the replicas in memory, so an idle cluster must receive no requests at all.
  const log = (name: string) => readFileSync(join(state, "3", "logs", `${name}.log`), "utf8");
  await eventually("the cluster is idle", async () => (await client.health()).raft.asleep, 30_000);
  await sleep(1_000);
  const requests = () => log("router").match(/path=(?!\/livez).*/g);
  const before = requests();
  await sleep(3_000);
  expect(requests()).toEqual(before);
  await write();
  await sleep(1_000);
  await expectChanges();

  // The cluster outlives the reader of its output.
  cluster.process.stdout?.destroy();
  for (const action of ["stop", "start", "stop"] as const) {
    await fault(second, action);
    await write();
    await sleep(1_500);
  }
  cluster.process.kill("SIGTERM");
  expect(await cluster.exit).toBe(0);
});

test("--apart runs each replica in its own process, and writes continue when the leader's is killed", async () => {
  const cluster = start("--apart", "--no-pool");
  await prints(cluster, "Try next");
  const client = createClient({ url: `http://127.0.0.1:${port}` });
  const write = (nth: number) => client.events.append({ Critical: { Written: { nth } } });
  await write(1);
  const file = await client.files.upload(seededBytes("apart", 1_000));
  const currentLeader = await eventually("a leader", async () => (await client.status()).current_leader);
  const process = left().find(
    (row) => row.includes(`${currentLeader}.capnp`) && row.includes("bin/workerd serve "),
  );
  execFileSync("kill", ["-9", process?.trim().split(" ")[0] ?? ""]);
  await write(2);
  expect(await hashOfStored(client, file.file_id)).toBe(file.sha256);
  const { events } = await client.events.list();
  expect(events).toMatchObject([1, 2].map((nth) => ({ Critical: { Written: { nth } } })));
  await prints(cluster, "is being restarted");
  cluster.process.kill("SIGTERM");
  expect(await cluster.exit).toBe(0);
  expect(left()).toEqual([]);
});

test(
  "a cluster accepts commands, keeps its state after kill -9 and shuts down on SIGTERM",
  LONG,
  async () => {
    // Earlier tests leave their logs and a stopped replica here.
    rmSync(join(state, "3"), { recursive: true, force: true });
    const first = start();
    await prints(first, "Try next");
    expect(first.output()).toContain("on 3 of 3 replicas");
    // Touching these files must not make wrangler rebuild the Worker, because a rebuild blocks all requests.
    const now = new Date();
    for (const file of ["src/dashboard/main.tsx", "wrangler.toml"]) utimesSync(join(ROOT, file), now, now);

    const metrics = (host: string) => fetch(`http://${host}:${port + 9}/metrics`);
    expect((await metrics("127.0.0.1")).status).toBe(200);
    // The pool's metrics must not be reachable from the network.
    for (const { address, family, internal } of Object.values(networkInterfaces()).flatMap(
      (all) => all ?? [],
    ))
      if (!internal && family === "IPv4") await expect(metrics(address)).rejects.toThrow("fetch failed");

    const second = start();
    expect(await second.exit).toBe(1);
    expect(second.output()).toContain(
      `A cluster is already running on ${state}/3 (process ${first.process.pid}`,
    );

    // Retry, because a stall of only 300 ms triggers an election, during which the local cluster has no
    // leader.
    const table = await eventually("the status shows a leader", async () => {
      const { output } = await run("status", "--state", state);
      return output.includes(" leader ") && output;
    });
    expect(table).toMatch(/coordinator-1 .*\n.*coordinator-2 .*\n.*coordinator-3 /);
    expect(table.match(/ leader /g)).toHaveLength(1);
    expect(table).toMatch(/pool-\S+ +active +0\/1 +merkle/);

    expect(await run("stop", "coordinator-2", "--state", state)).toMatchObject({
      code: 0,
      output: expect.stringMatching(/^coordinator-2 is stopped, .*; coordinator-[13] is the leader\.\n$/),
    });
    expect((await run("status", "--state", state)).output).toMatch(/coordinator-2 +stopped/);
    const stopped = await fetch(`http://127.0.0.1:${port + 11}/health`);
    expect(stopped.status).toBe(503);
    expect(await stopped.json()).toMatchObject({ code: "replica-stopped" });

    const logs = await run("logs", "coordinator-2", "--state", state, "--lines", "1000");
    expect(logs.code).toBe(0);
    expect(logs.output).toContain("replica=coordinator-2 ");
    expect(logs.output).not.toContain("replica=coordinator-1 ");

    const builds = (await run("logs", "wrangler", "--state", state, "--lines", "1000")).output;
    expect(builds.match(/custom build/g)).toHaveLength(1);

    first.process.kill("SIGKILL");
    await nothingLeft();

    const again = start();
    await prints(again, "Try next");
    expect(again.output()).toContain("an earlier run proved this task");
    // A stopped replica stays stopped until it is started explicitly.
    expect(again.output()).toContain("on 2 of 3 replicas");
    expect((await run("start", "coordinator-2", "--state", state)).code).toBe(0);
    expect((await run("restart", "coordinator-2", "--state", state)).code).toBe(0);
    expect((await fetch(`http://127.0.0.1:${port + 11}/health`)).status).toBe(200);

    again.process.kill("SIGTERM");
    expect(await again.exit).toBe(0);
    expect(left()).toEqual([]);
    expect(poolLog().trimEnd()).toMatch(/ ended$/);
  },
);

test("a saved drill that prevents a quorum is reported with the commands that end it", LONG, async () => {
  const first = start("--fresh", "--no-pool");
  await prints(first, "Try next");
  const client = createClient({ url: `http://localhost:${port}` });
  await client.fault("coordinator-1", "stop");
  await client.fault("coordinator-2", "isolate");
  first.process.kill("SIGINT");
  await first.exit;

  const cause =
    "a drill from an earlier run is still in effect: coordinator-1 is stopped and coordinator-2 is cut off";
  const remedy = `start coordinator-1 --state ${state}\n`;
  const demo = await run("demo", "--state", state, "--port", String(port), "--threads", "1");
  expect(demo).toEqual({ code: 1, output: expect.stringContaining(cause) });
  expect(demo.output).toContain(remedy);

  const second = start("--no-pool");
  await prints(second, cause);
  await prints(second, remedy);
  await prints(second, '"heal"');
  const [heal = ""] = /curl .*/.exec(second.output()) ?? [];
  execFileSync("sh", ["-c", heal], { stdio: "ignore" });
  await prints(second, "Try next");
  expect((await run("start", "coordinator-1", "--state", state)).code).toBe(0);
});
