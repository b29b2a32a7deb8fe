/**
 * Tests `startGuarded`, which runs a program under a guard process. Killing any one of the processes involved
 * must leave no orphans. The program and its child are started with a unique argument, so that the tests can
 * find any survivors.
 */
import { execFileSync, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { getPriority, setPriority } from "node:os";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, beforeEach, expect, test } from "vitest";
import { type Program, startGuarded, startSpareGuard } from "../../process/guarded.ts";
import { statOf } from "../../process/proc.ts";

const GUARDED = new URL("../../process/guarded.ts", import.meta.url).href;

let mark: string;

beforeEach(() => {
  mark = `troika-test-${randomUUID()}`;
});
afterEach(() => {
  for (const { pid } of marked()) process.kill(pid, "SIGKILL");
});

/** Returns a program that spawns a child, prints `up` and its own PID, and runs until it is killed. */
function program(
  more: { readonly stubborn?: boolean; readonly nice?: number; readonly grace_ms?: number } = {},
): Program {
  const child = `setInterval(() => {}, 1000); process.argv.push("child")`;
  const parent = `
    ${more.stubborn ? 'for (const signal of ["SIGTERM", "SIGINT"]) process.on(signal, () => {});' : ""}
    require("node:child_process").spawn(process.execPath, ["-e", ${JSON.stringify(child)}, process.argv[1]], { stdio: "ignore" })
      .on("spawn", () => console.log("up " + process.pid));
    setInterval(() => {}, 1000);`;
  return {
    command: process.execPath,
    args: ["-e", parent, mark],
    cwd: process.cwd(),
    env: process.env,
    grace_ms: more.grace_ms ?? 3_000,
    ...(more.nice === undefined ? {} : { nice: more.nice }),
  };
}

function marked(): readonly { readonly pid: number; readonly guard: boolean }[] {
  const rows = execFileSync("ps", ["-A", "-ww", "-o", "pid=,args="], { encoding: "utf8" }).split("\n");
  return rows
    .filter((row) => row.includes(mark))
    .map((row) => ({ pid: Number(row.trim().split(" ")[0]), guard: row.includes("guard.ts") }));
}

async function nothingLeft(): Promise<void> {
  const asked = Date.now();
  while (marked().length > 0) {
    if (Date.now() - asked > 30_000) throw new Error(`still there: ${JSON.stringify(marked())}`);
    await sleep(50);
  }
}

/** Waits for the program to start, and returns its PID. */
async function up(output: Readable): Promise<number> {
  for await (const line of createInterface({ input: output })) {
    const [word, pid] = line.split(" ");
    if (word === "up") return Number(pid);
  }
  throw new Error("the program did not come up");
}

test("stopping a program also stops its children", async () => {
  const guarded = startGuarded(program());
  await up(guarded.stdout);
  expect(marked().filter(({ guard }) => !guard)).toHaveLength(2);
  await guarded.end();
  expect(marked()).toEqual([]);
});

test("a program that ignores SIGTERM is killed after the grace period", async () => {
  const guarded = startGuarded(program({ stubborn: true, grace_ms: 200 }));
  await up(guarded.stdout);
  await guarded.end();
  expect(await guarded.ended).toEqual({ code: null, signal: "SIGKILL" });
  expect(marked()).toEqual([]);
});

test("killing a program also terminates its children", async () => {
  const guarded = startGuarded(program());
  process.kill(await up(guarded.stdout), "SIGKILL");
  expect(await guarded.ended).toEqual({ code: null, signal: "SIGKILL" });
  expect(marked()).toEqual([]);
});

test.runIf(process.platform === "linux")(
  "the program's exit status is reported even if Node sees the guard's exit before its last message",
  async () => {
    const blockUntilEnded = (pid = 0) => {
      const deadline = Date.now() + 30_000;
      while (statOf(pid)?.zombie === false && Date.now() < deadline);
    };
    const guarded = startGuarded(program());
    const pid = await up(guarded.stdout);
    // Use an unrelated child to force that order. Node handles this child's output and exit in one event loop
    // iteration, and then reaps every child that has exited by then, including the guard.
    const other = spawn("echo");
    other.stdout.once("data", () => {
      process.kill(pid, "SIGKILL");
      blockUntilEnded(guarded.guard);
    });
    blockUntilEnded(other.pid);
    expect(await guarded.ended).toEqual({ code: null, signal: "SIGKILL" });
  },
);

test.runIf(process.platform === "linux")(
  "the guard handles a pending signal before a release message that was sent later",
  async () => {
    const guarded = startGuarded({ ...program(), command: "true", args: [], lingers: true });
    const { guard = Number.NaN } = guarded;
    expect(await guarded.lingering).toBe(true);
    // Suspend the guard, so that both the signal and the message are pending when it resumes.
    process.kill(guard, "SIGSTOP");
    await expect
      .poll(() => execFileSync("ps", ["-o", "stat=", "-p", `${guard}`], { encoding: "utf8" }))
      .toMatch(/^T/);
    process.kill(guard, "SIGHUP");
    guarded.release();
    process.kill(guard, "SIGCONT");
    expect(await guarded.ended).toEqual({ code: null, signal: "SIGHUP" });
  },
);

test("if a guard is killed, the launcher terminates the programs that it guarded", async () => {
  const guarded = startGuarded(program());
  await up(guarded.stdout);
  await expect.poll(() => guarded.group()).toBeDefined();
  const guard = marked().find((found) => found.guard);
  process.kill(guard?.pid ?? 0, "SIGKILL");
  await guarded.ended;
  expect(marked()).toEqual([]);
});

// `spawn` reports ENOENT through an error event, but throws ENOTDIR synchronously.
test.each([
  ["ENOENT", "/nowhere/at/all"],
  ["ENOTDIR", "/dev/null/program"],
])(
  "a program that fails to start with %s is reported, and does not crash the guard",
  async (code, command) => {
    const guarded = startGuarded({ ...program(), command });
    expect(await guarded.ended).toMatchObject({ code: 1, reason: expect.stringContaining(code) });
  },
);

test("a program and its children run with the requested niceness", async () => {
  const guarded = startGuarded(program({ nice: 7 }));
  await up(guarded.stdout);
  for (const { pid } of marked()) expect(getPriority(pid)).toBe(Math.max(7, getPriority()));
  await guarded.end();
});

test("a program keeps its launcher's niceness if that is higher than the requested one", async () => {
  const spare = startSpareGuard(process.env).take();
  setPriority(spare?.pid ?? Number.NaN, 19);
  const args = ["-p", "String(os.getPriority())"];
  const { stdout } = startGuarded({ ...program({ nice: 7 }), args }, { take: () => spare, discard() {} });
  expect(await text(stdout)).toBe("19\n");
});

function launch(): ReturnType<typeof spawn> {
  const script = `import(${JSON.stringify(GUARDED)}).then(({ startGuarded }) => {
    startGuarded(${JSON.stringify(program())}).stdout.pipe(process.stdout);
  });`;
  return spawn(process.execPath, ["--no-warnings", "-e", script], { stdio: ["ignore", "pipe", "inherit"] });
}

test("all guarded programs exit when their launcher is killed", async () => {
  const launcher = launch();
  await up(launcher.stdout as Readable);
  launcher.kill("SIGKILL");
  await nothingLeft();
});

test("all guarded programs exit when their launcher is killed during startup", async () => {
  for (const afterMs of [40, 80, 120, 160, 200]) {
    const launcher = launch();
    await sleep(afterMs);
    launcher.kill("SIGKILL");
    await once(launcher, "exit");
    await nothingLeft();
  }
});

test.each([{}, { NODE_COMPILE_CACHE: "/dev/null" }])(
  "a program receives exactly the specified environment: %j",
  async (env) => {
    const { stdout } = startGuarded({ ...program(), command: "/usr/bin/env", args: [], env });
    const lines = Object.entries(env).map(([name, value]) => `${name}=${value}\n`);
    expect(await text(stdout)).toBe(lines.join(""));
  },
);
