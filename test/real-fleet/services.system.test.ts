/**
 * Tests how the pool process behaves under npm, in a terminal and with its systemd unit's settings. The tests
 * don't run systemd itself.
 */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { describe, expect, type TestContext, test } from "vitest";
import { isAlive } from "../../process/proc.ts";
import { ZKVM_WORKER } from "../proofs/registered/fixtures.ts";
import { eventually } from "../support/eventually.ts";
import { CHECKOUT, PROVE_SLOWLY, startFleet } from "./fleet.ts";
import { ownCluster } from "./own-cluster.ts";

const UNIT = fileURLToPath(new URL("../../deploy/troika-pool.service", import.meta.url));
const settings = (name: string): readonly string[] =>
  Array.from(
    readFileSync(UNIT, "utf8").matchAll(new RegExp(`^${name}=(.*)`, "gm")),
    ([, value = ""]) => value,
  );

test("the systemd unit runs nvidia-modprobe with full privileges, and starts even if that program is missing", () => {
  // NoNewPrivileges prevents CUDA from running the setuid nvidia-modprobe, so the unit runs it first. The "+"
  // prefix lifts the unit's restrictions for that command, and "-" ignores its failure.
  expect(settings("NoNewPrivileges")).toEqual(["yes"]);
  expect(settings("ExecStartPre")).toEqual([expect.stringMatching(/^-\+.*nvidia-modprobe -c0 -u/)]);
});

/**
 * Runs a shell command in its own process group, in a project with Troika installed. Resolves once the
 * command's pool has started a proof.
 */
async function proving(
  context: TestContext,
  command: string,
  env: NodeJS.ProcessEnv = { DRAIN_MS: "600000" },
) {
  const cluster = await ownCluster(context, {}, ZKVM_WORKER);
  const fleet = await startFleet({ url: cluster.url }, context);
  const taskId = await fleet.submit({ max_attempts: 1 });
  const machine = await fleet.machine(PROVE_SLOWLY, { env });
  const bin = join(machine.home, "node_modules/.bin");
  mkdirSync(bin, { recursive: true });
  const launcher = `#!/bin/sh\nexec "${process.execPath}" "${join(CHECKOUT, "cli/troika.js")}" "$@"`;
  writeFileSync(join(bin, "troika"), launcher, { mode: 0o755 });
  // The trailing `true` keeps a shell process between npm and the pool, as some shells do anyway.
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
  const pid = await eventually("the pool has registered", async () => {
    const { items } = await fleet.client.workers.list();
    return Number(items.find(({ worker_id }) => worker_id.endsWith(circuit))?.labels?.pid);
  }).then(Number);
  context.onTestFinished(() => void (isAlive(pid, undefined) && process.kill(pid, "SIGKILL")));
  await machine.proves();
  async function finishes(): Promise<void> {
    machine.finish();
    await eventually("the pool has ended", () => !isAlive(pid, undefined));
    expect(await fleet.outcomes(taskId)).toEqual(["completed"]);
  }
  return { fleet, machine, child, pid, exited, finishes };
}

describe.runIf(process.platform === "linux").concurrent("graceful shutdown", () => {
  test("a pool finishes its proof when stopped as its systemd unit specifies", async (context) => {
    expect(settings("KillMode")).toEqual(["mixed"]);
    const DRAIN_MS = settings("Environment")
      .join("\n")
      .match(/^DRAIN_MS=(\d+)/m)?.[1];
    expect(Number(settings("TimeoutStopSec")) * 1_000).toBeGreaterThan(Number(DRAIN_MS));
    const { machine, child, exited, finishes } = await proving(context, settings("ExecStart").join(), {
      DRAIN_MS,
    });
    // With `KillMode=mixed`, systemd sends SIGTERM only to the main process. Once that process exits, any
    // remaining processes get SIGKILL.
    child.kill("SIGTERM");
    await machine.logs(" draining ");
    await finishes();
    expect(await exited).toEqual([0, null]);
  });

  test("a pool still finishes its proof after two signals in quick succession", async (context) => {
    const { machine, child, exited, finishes } = await proving(context, "troika pool");
    // Use different signals, because identical ones could be coalesced before the pool sees them.
    child.kill("SIGINT");
    child.kill("SIGTERM");
    await machine.logs(" draining ");
    await finishes();
    expect(await exited).toEqual([0, null]);
  });

  test("a pool still finishes its proof when npm forwards a duplicate Ctrl-C", async (context) => {
    const { machine, child, finishes } = await proving(context, "npx --no -c 'exec troika pool'");
    process.kill(-Number(child.pid), "SIGINT");
    await machine.logs(" draining ");
    await finishes();
  });

  test.for(["npx --no troika pool", "npm run prove"])(
    "a pool started with `%s` finishes its proof and exits when npm receives SIGTERM",
    async (command, context) => {
      const { machine, child, finishes } = await proving(context, command);
      child.kill("SIGTERM");
      await machine.logs(" draining ");
      await finishes();
    },
  );
});

test.runIf(process.platform === "linux")(
  "under nohup, a pool outlives npm and the terminal",
  async (context) => {
    const { fleet, machine, child, exited } = await proving(
      context,
      "nohup npx --no troika pool > nohup.out",
    );
    process.kill(-Number(child.pid), "SIGHUP");
    await exited;
    // Give the pool enough time to notice that npm has exited.
    await sleep(1_500);
    machine.finish();
    expect(await fleet.ended(await fleet.submit())).toMatchObject({ status: "completed" });
  },
);

const verified = spawnSync("systemd-analyze", ["verify", UNIT], { encoding: "utf8" });
test.skipIf(verified.error !== undefined)("systemd-analyze accepts the unit", () => {
  expect([verified.status, verified.stderr]).toEqual([0, ""]);
});
