/**
 * Checks that a killed pool leaves no inputs or processes behind, whether or not its guard processes are
 * killed with it.
 */
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { killOrphansOfDeadPools } from "../../../worker-sim/machine/orphans.ts";
import { eventually } from "../../support/eventually.ts";
import { remainingProcesses } from "./processes.ts";

const RUN_COMMAND = fileURLToPath(new URL("../../../worker-sim/subprocess/run-command.ts", import.meta.url));
const CACHE = new URL("../../../worker-sim/artifacts/cache.ts", import.meta.url).href;

let mark: string;
let directory: string;
beforeEach(() => {
  mark = `troika-test-${randomUUID()}`;
  directory = mkdtempSync(`${tmpdir()}/troika-killed-`);
});
afterEach(() => {
  for (const pid of remainingProcesses(mark)) process.kill(pid, "SIGKILL");
  rmSync(directory, { recursive: true, force: true });
});

/**
 * Starts a stand-in for a pool that runs one command. The command ignores SIGTERM, and has a child outside
 * its process group.
 */
async function startPool() {
  const child = "trap '' TERM; while :; do sleep 1; done";
  const run = ["/bin/sh", "-c", `setsid sh -c "${child}" "$0" & ${child}`, mark];
  const options = { run, directory, env: process.env, grace_ms: 500, disk_bytes_max: 1e9 };
  const script = `import(${JSON.stringify(RUN_COMMAND)}).then(({ runCommand }) =>
    runCommand({ ...JSON.parse(process.env.OPTIONS), signal: new AbortController().signal }));`;
  const env = { ...process.env, OPTIONS: JSON.stringify(options) };
  const pool = spawn(process.execPath, ["--no-warnings", "-e", script], { env, stdio: "inherit" });
  // Wait for three processes: the guard, the script and its child.
  await eventually("the command runs", () => remainingProcesses(mark).length >= 3);
  return pool;
}

describe.runIf(process.platform === "linux")("after kill -9", () => {
  test("the next pool kills processes that escaped their group, but spares those of a live pool", async () => {
    const pool = await startPool();
    await killOrphansOfDeadPools();
    expect(remainingProcesses(mark).length).toBeGreaterThanOrEqual(3);
    pool.kill("SIGKILL");
    await once(pool, "exit");
    // At most the child that left the process group remains. A pool in another test may already have killed
    // it too.
    await eventually("the guard has ended the group", () => remainingProcesses(mark).length <= 1);
    await killOrphansOfDeadPools();
    expect(remainingProcesses(mark)).toEqual([]);
  });

  test("a pool's inputs are deleted even if no other pool starts, but its spool is retained", async () => {
    const cache = `${directory}/it's a $cache`;
    const script = `import { mkdirSync, writeFileSync } from "node:fs";
      import { openArtifactCache } from ${JSON.stringify(CACHE)};
      const cache = await openArtifactCache({ directory: process.argv[1], bytes_max: 1, rules: {} });
      await cache.attempt(async (place) => {
        mkdirSync(process.argv[1] + "/spool");
        writeFileSync(place + "/input.json", "secret");
        console.log(place + "/input.json");
        await new Promise((resolve) => setTimeout(resolve, 60_000));
      });`;
    const pool = spawn(process.execPath, ["--no-warnings", "--input-type=module", "-e", script, cache, mark]);
    const input = String(await once(pool.stdout, "data")).trim();
    expect(existsSync(input)).toBe(true);
    pool.kill("SIGKILL");
    await eventually("the pool's directory is removed", () => readdirSync(`${cache}/held`).length === 0);
    expect(readdirSync(cache)).toContain("spool");
  });

  test("the next pool kills all leftover processes if the guards were killed along with their pool", async () => {
    const pool = await startPool();
    const exited = once(pool, "exit");
    const [guard = Number.NaN] = remainingProcesses("guard.ts").filter((pid) =>
      remainingProcesses(mark).includes(pid),
    );
    // Freeze the pool so that it can't react when we kill its guard. We don't kill the pool first, because
    // pools in other tests would then clean up its processes before we could count them.
    pool.kill("SIGSTOP");
    process.kill(guard, "SIGKILL");
    const left = remainingProcesses(mark).filter((pid) => pid !== guard);
    pool.kill("SIGKILL");
    await exited;
    expect(left.length).toBeGreaterThanOrEqual(2);
    await killOrphansOfDeadPools();
    expect(remainingProcesses(mark)).toEqual([]);
  });
});
