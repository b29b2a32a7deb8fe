/**
 * Runs the main commands on simulated macOS, WSL and Windows. The kernel, workerd and shell tools are still
 * those of the test machine.
 */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";
import { circuitFiles } from "../circuits/index.ts";
import { troika } from "../cli/in-process.ts";
import { eventually } from "../cluster/harness.ts";
import { buildClockShift, hasCompiler } from "../hosts/clocked-host.ts";
import { killOnExit } from "../support/children.ts";
import { freeClusterPort } from "../support/cluster-port.ts";

const TROIKA = join(import.meta.dirname, "../../cli/troika.js");
const LONG = { timeout: 400_000 };

function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "troika-laptop-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

async function startCluster(state: string, env: NodeJS.ProcessEnv, ...flags: readonly string[]) {
  const port = await freeClusterPort();
  const args = [TROIKA, "start", "--state", state, "--port", String(port), ...flags];
  const child = killOnExit(spawn(process.execPath, args, { env }));
  const closed = once(child, "close");
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text));
  async function stop() {
    child.kill("SIGTERM");
    await closed;
    return { code: child.exitCode, output };
  }
  onTestFinished(async () => void (await stop()));
  await eventually(
    "start has finished",
    async () => output.includes("Try next") || child.exitCode !== null,
    240_000,
  );
  expect(output).toContain("Try next");
  return { client: createClient({ url: `http://127.0.0.1:${port}` }), stop };
}

test("the main CLI commands work on a simulated Mac", LONG, async () => {
  const cwd = temporaryDirectory();
  const env = {
    ...process.env,
    NODE_OPTIONS: `--import=${new URL("simulated-macos.ts", import.meta.url).href}`,
    PROVERS_FILE: join(cwd, "provers.json"),
    ARTIFACTS_DIR: join(cwd, "cache"),
  };
  const node = async (...args: string[]) =>
    (await promisify(execFile)(process.execPath, args, { cwd, env })).stdout;
  const run = (...args: string[]) => node(TROIKA, ...args, "--state", cwd);
  expect(await node("-p", "process.platform + ' ' + fs.existsSync('/proc')")).toBe("darwin false\n");
  writeFileSync(
    env.PROVERS_FILE,
    JSON.stringify({ circuits: { copy: { run: ["cp", "{input}", "{output}"] } } }),
  );
  const { client, stop } = await startCluster(cwd, env, "--replicas", "1", "--threads", "1");

  await client.circuits.put("copy", { system: "external" });
  const { wasm, zkey, sym } = circuitFiles("mul");
  await run("circuits", "add", "mul", "--wasm", wasm, "--zkey", zkey, "--sym", sym);
  const { task_id } = await client.tasks.submit("copy", { input: { a: 1 } });
  const submitted = JSON.parse(await run("submit", "mul", '{"p":2,"s":3}', "--json"));
  const wait = (id: string) => client.tasks.wait(id, { timeout_ms: 120_000 });
  expect(await wait(submitted.task_id)).toMatchObject({ status: "completed", public_inputs: ["6", "2"] });
  expect(await wait(task_id)).toMatchObject({ status: "completed" });
  expect(await run("backup", "backup")).toContain("3 files");
  expect(await stop()).toMatchObject({ code: 0 });
});

test.runIf(hasCompiler)(
  "a local cluster keeps running when WSL steps the clock back by 3 s",
  LONG,
  async () => {
    const state = temporaryDirectory();
    const env = { ...process.env, LD_PRELOAD: buildClockShift(state), CLOCK_SHIFT: join(state, "clock") };
    writeFileSync(env.CLOCK_SHIFT, Buffer.alloc(8));
    const { client, stop } = await startCluster(state, env, "--no-pool");
    for (const seconds of [-3n, -6n]) {
      writeFileSync(env.CLOCK_SHIFT, BigInt64Array.of(seconds), { flag: "r+" });
      for (const until = Date.now() + 3_500; Date.now() < until; await sleep(250))
        await client.events.append({ Critical: { Written: {} } });
    }
    expect(await stop()).toEqual({ code: 0, output: expect.not.stringContaining("restart") });
    expect(readFileSync(join(state, "3/logs/coordinator-1.log"), "utf8")).not.toMatch(/clock: .*back/);
  },
);

test("`troika start` recommends WSL when run on native Windows", async () => {
  // Load the libraries before faking the platform, because they need to see the real one.
  await import("../../cli/local-cluster/start.ts");
  const flags = ["--state", temporaryDirectory(), "--port", String(await freeClusterPort())];
  const platform = vi.spyOn(process, "platform", "get").mockReturnValue("win32");
  onTestFinished(() => platform.mockRestore());
  await expect(troika("start", ...flags)).rejects.toThrow("WSL");
});
