/**
 * Under npm, a single Ctrl-C delivers SIGINT twice: once from the terminal, and once forwarded by npm. These
 * tests check that the duplicate doesn't count as a second Ctrl-C.
 */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { describe, expect, type TestContext, test } from "vitest";
import { statOf } from "../../process/proc.ts";

/**
 * A script that prints its state after each SIGINT. Each signal also advances its fake clock by two seconds.
 */
const PROGRAM = `
  const { listenForStop } = await import(${JSON.stringify(new URL("../../process/stop-signal.ts", import.meta.url).href)});
  let [now, state] = [0, "draining"];
  performance.now = () => now;
  listenForStop(undefined, () => { state = "stopped"; });
  process.on("SIGINT", () => { now += 2_000; console.log(state); });
  process.on("SIGUSR2", async () => {
    for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setTimeout(resolve, 50));
    console.log("waited");
  });
  setTimeout(() => {}, 60_000);
  console.log(String(process.pid));`;

const NPM = `
  process.title = "npm exec";
  process.on("SIGINT", () => child.kill("SIGINT"));
  const child = child_process.spawn(process.execPath, ["--input-type=module", "-e", ${JSON.stringify(PROGRAM)}], { stdio: "inherit" });`;

/**
 * Suspends a fake npm and then sends Ctrl-C to its process group. npm can't forward its copy of the signal
 * until the test resumes it with SIGCONT.
 */
async function interruptWhileNpmStalls({ onTestFinished }: TestContext) {
  const env = { ...process.env, npm_lifecycle_event: "npx" };
  const child = spawn(process.execPath, ["-e", NPM], { env, detached: true });
  const npm = Number(child.pid);
  onTestFinished(() => void process.kill(-npm, "SIGKILL"));
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const program = Number((await lines.next()).value);
  async function send(pid: number, signal: NodeJS.Signals): Promise<string | undefined> {
    process.kill(pid, signal);
    return (await lines.next()).value;
  }
  process.kill(npm, "SIGSTOP");
  await expect.poll(() => statOf(npm)?.suspended, { timeout: 10_000 }).toBe(true);
  expect(await send(-npm, "SIGINT")).toBe("draining");
  expect(await send(program, "SIGUSR2")).toBe("waited");
  return { npm, program, send };
}

describe.runIf(process.platform === "linux")("while npm stalls", () => {
  test("a late SIGINT forwarded by npm doesn't count as a second Ctrl-C", async (context) => {
    const { npm, send } = await interruptWhileNpmStalls(context);
    expect(await send(npm, "SIGCONT")).toBe("draining");
    expect(await send(-npm, "SIGINT")).toBe("stopped");
  });

  test("at most one SIGINT is ignored as a duplicate", async (context) => {
    const { program, send } = await interruptWhileNpmStalls(context);
    await send(program, "SIGINT");
    expect(await send(program, "SIGINT")).toBe("stopped");
  });
});
