/** A pool's process under npm, a terminal and its systemd unit. systemd itself does not run here. */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, type TestContext, test } from "vitest";
import { lives } from "../../process/proc.ts";
import { type Cluster, ready, startCluster } from "../cluster/harness.ts";
import { ZKVM_WORKER } from "../proofs/registered/fixtures.ts";
import { CHECKOUT, PROVE_SLOWLY, startFleet, until } from "./fleet.ts";

const UNIT = fileURLToPath(new URL("../../deploy/troika-pool.service", import.meta.url));
const settings = (name: string): readonly string[] =>
  Array.from(
    readFileSync(UNIT, "utf8").matchAll(new RegExp(`^${name}=(.*)`, "gm")),
    ([, value = ""]) => value,
  );

test("the unit loads CUDA's kernel module with full privileges, and starts without that tool too", () => {
  // With NoNewPrivileges, CUDA cannot run the setuid program itself. "+" lifts the restrictions, and "-" ignores a failure.
  expect(settings("NoNewPrivileges")).toEqual(["yes"]);
  expect(settings("ExecStartPre")).toEqual([expect.stringMatching(/^-\+.*nvidia-modprobe -c0 -u/)]);
});

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({}, ZKVM_WORKER);
  await ready(cluster);
});
afterAll(() => cluster.stop());

/** Runs the shell's command in a process group of its own, in a project that has Troika, until its pool proves. */
async function proving(
  context: TestContext,
  command: string,
  env: NodeJS.ProcessEnv = { DRAIN_MS: "600000" },
) {
  const fleet = await startFleet({ url: cluster.url }, context);
  const task_id = await fleet.submit({ max_attempts: 1 });
  const machine = await fleet.machine(PROVE_SLOWLY, { env });
  const bin = join(machine.home, "node_modules/.bin");
  mkdirSync(bin, { recursive: true });
  const launcher = `#!/bin/sh\nexec "${process.execPath}" "${join(CHECKOUT, "cli/troika.js")}" "$@"`;
  writeFileSync(join(bin, "troika"), launcher, { mode: 0o755 });
  // The shell stays between npm and the pool, as some shells always do.
  writeFileSync(
    join(machine.home, "package.json"),
    JSON.stringify({ scripts: { prove: "troika pool; true" } }),
  );
  const PATH = [bin, dirname(process.execPath), machine.env.PATH].join(":");
  const child: ChildProcess = spawn("/bin/sh", ["-c", `exec ${command}`], {
    cwd: machine.home,
    env: { ...machine.env, PATH, npm_config_update_notifier: "false" },
    detached: true,
  });
  const exited = once(child, "exit");
  for (const stream of [child.stdout, child.stderr]) {
    stream?.on("data", (chunk) => {
      machine.log += chunk;
    });
  }
  const { circuit } = fleet;
  const pid = await until("the pool has registered", async () => {
    const { items } = await fleet.client.workers.list();
    return Number(items.find(({ worker_id }) => worker_id.endsWith(circuit))?.labels?.pid);
  }).then(Number);
  context.onTestFinished(() => void (lives(pid, undefined) && process.kill(pid, "SIGKILL")));
  await machine.proves();
  async function finishes(): Promise<void> {
    machine.finish();
    await until("the pool has ended", () => !lives(pid, undefined));
    expect(await fleet.outcomes(task_id)).toEqual(["completed"]);
  }
  return { fleet, machine, child, pid, exited, finishes };
}

describe.runIf(process.platform === "linux").concurrent("a pool finishes its proof and ends", () => {
  test("when it is stopped as its unit says", async (context) => {
    expect(settings("KillMode")).toEqual(["mixed"]);
    const DRAIN_MS = settings("Environment")
      .join("\n")
      .match(/^DRAIN_MS=(\d+)/m)?.[1];
    expect(Number(settings("TimeoutStopSec")) * 1_000).toBeGreaterThan(Number(DRAIN_MS));
    const { machine, child, exited, finishes } = await proving(context, settings("ExecStart").join(), {
      DRAIN_MS,
    });
    // With `mixed`, only the main process gets SIGTERM, and all that are left after its end get SIGKILL.
    child.kill("SIGTERM");
    await machine.logs(" draining ");
    await finishes();
    expect(await exited).toEqual([0, null]);
  });

  test("when one stop arrives twice", async (context) => {
    const { machine, child, exited, finishes } = await proving(context, "troika pool");
    // Two equal signals could merge before the pool sees them.
    child.kill("SIGINT");
    child.kill("SIGTERM");
    await machine.logs(" draining ");
    await finishes();
    expect(await exited).toEqual([0, null]);
  });

  test("after a Ctrl-C that npm passes on as well", async (context) => {
    const { machine, child, finishes } = await proving(context, "npx --no -c 'exec troika pool'");
    process.kill(-Number(child.pid), "SIGINT");
    await machine.logs(" draining ");
    await finishes();
  });

  test.for(["npx --no troika pool", "npm run prove"])(
    "when only the npm of `%s` is stopped",
    async (command, context) => {
      const { machine, child, finishes } = await proving(context, command);
      child.kill("SIGTERM");
      await machine.logs(" draining ");
      await finishes();
    },
  );
});

test.runIf(process.platform === "linux")(
  "under nohup, a pool outlives its npm and the terminal",
  async (context) => {
    const { fleet, machine, child, exited } = await proving(
      context,
      "nohup npx --no troika pool > nohup.out",
    );
    process.kill(-Number(child.pid), "SIGHUP");
    await exited;
    // The pool would have noticed the end of npm by now.
    await sleep(1_500);
    machine.finish();
    expect(await fleet.ended(await fleet.submit())).toMatchObject({ status: "completed" });
  },
);

const verified = spawnSync("systemd-analyze", ["verify", UNIT], { encoding: "utf8" });
test.skipIf(verified.error !== undefined)("systemd finds no fault in the unit", () => {
  expect([verified.status, verified.stderr]).toEqual([0, ""]);
});
