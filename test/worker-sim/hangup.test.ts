/** Tests what happens when a pool receives SIGHUP while a command is proving. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, globSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { startCoordinator } from "./coordinator.ts";

const TROIKA = fileURLToPath(new URL("../../cli/troika.js", import.meta.url));
const PROVE = `touch "$HOME/begun"; until [ -e "$HOME/finish" ]; do sleep 0.05; done; echo '{"proof":{},"public":[]}'`;

/**
 * Starts a pool, and waits until its first proof is running.
 *
 * @param shell A shell script that launches the pool as "$@".
 */
async function proving(shell: string) {
  const HOME = mkdtempSync(join(tmpdir(), "troika-hangup-"));
  const coordinator = await startCoordinator();
  coordinator.circuits.push({
    source: "registered",
    name: "c",
    vk_hash: "0",
    system: "groth16",
    signals: [],
    artifacts: {},
  });
  for (const taskId of ["first", "second"])
    coordinator.queue.push({ circuit: "c", task_id: taskId, input: { secret: 1 } });
  const PROVERS_FILE = join(HOME, "provers.json");
  writeFileSync(PROVERS_FILE, JSON.stringify({ circuits: { c: { run: ["/bin/sh", "-c", PROVE] } } }));
  const { PATH, NODE_COMPILE_CACHE } = process.env;
  const pool = spawn("/bin/sh", ["-c", shell, "sh", process.execPath, TROIKA, "pool"], {
    cwd: HOME,
    env: {
      PATH,
      NODE_COMPILE_CACHE,
      HOME,
      PROVERS_FILE,
      TROIKA_URL: coordinator.url,
      CIRCUITS: "c",
      CONCURRENCY: "1",
      DRAIN_MS: "60000",
    },
  });
  const exited = once(pool, "exit");
  onTestFinished(async () => {
    pool.kill("SIGKILL");
    await exited;
    await coordinator.close();
    rmSync(HOME, { recursive: true, maxRetries: 3 });
  });
  await eventually("the proof has begun", () => existsSync(join(HOME, "begun")));
  return {
    pool,
    exited,
    completed: coordinator.completed,
    inputs: () => globSync(".cache/**/input.json", { cwd: HOME }),
    finish: () => writeFileSync(join(HOME, "finish"), ""),
  };
}

test("after two SIGHUPs and a closed stdout, a pool finishes its proof and deletes the input", async () => {
  const { pool, exited, completed, inputs, finish } = await proving('exec "$@"');
  // The pool also prefetches the second task.
  await expect.poll(inputs).toHaveLength(2);
  pool.kill("SIGHUP");
  // Breaking out of the loop also closes the pool's stdout, as closing its terminal would.
  for await (const chunk of pool.stdout) if (String(chunk).includes(" draining ")) break;
  pool.kill("SIGHUP");
  finish();
  expect([await exited, [...completed.keys()], inputs()]).toEqual([[0, null], ["first"], []]);
});

test("under nohup, a pool keeps running after SIGHUP", async () => {
  const { pool, completed, finish } = await proving('exec nohup "$@" > nohup.out');
  pool.kill("SIGHUP");
  finish();
  await eventually(
    "both are proved, or the pool is gone",
    () => completed.size === 2 || (pool.exitCode ?? pool.signalCode) !== null,
  );
  // The pool delivers a result while it proves the next task, so they can arrive in either order.
  expect(new Set(completed.keys())).toEqual(new Set(["first", "second"]));
});
