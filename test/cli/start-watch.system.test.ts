/**
 * Tests `troika start --watch` with a real cluster and pool. The same client keeps submitting tasks while the
 * circuit is rebuilt.
 */
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { groth16 } from "../../drop-in/snarkjs.ts";
import { createClient } from "../../src/client/index.ts";
import { CIRCUITS, type CircuitName, circuitFiles, recorded } from "../circuits/index.ts";
import { launch, writeBuild } from "../support/watched-cluster.ts";

test("each new build is served under the same circuit name, and the saved state is untouched", {
  timeout: 600_000,
}, async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika watch "));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const [state, build, usual] = [
    join(directory, "state"),
    join(directory, "build"),
    join(directory, "usual"),
  ];
  mkdirSync(join(state, "3"), { recursive: true });
  writeFileSync(join(state, "3/cluster.json"), "saved");
  const app = writeBuild(build, "app", "mul");
  const other = writeBuild(build, "other", "single");
  // This project keeps its key in another directory, and has no .sym file.
  const apart = writeBuild(join(directory, "compiled"), "apart", "bus");
  const key = join(directory, "groth16_pkey.zkey");
  renameSync(apart.zkey, key);
  rmSync(apart.sym);
  const flags = [
    ...["--watch", `app=${app.zkey}`],
    ...["--watch", `apart=${key}`, "--wasm", apart.wasm],
    ...["--watch", other.zkey, "--watch", join(build, "later.zkey")],
  ];
  const cluster = await launch(state, ["--fresh", ...flags], {
    SPOOL_DIR: usual,
    ARTIFACTS_DIR: usual,
    TROIKA_TOKEN_FILE: join(directory, "missing"),
  });
  onTestFinished(async () => {
    vi.unstubAllEnvs();
    await cluster.stop();
  });
  vi.stubEnv("TROIKA_URL", cluster.url).stubEnv("TROIKA_SEAL", "off");
  const { tasks, circuits } = createClient({ url: cluster.url, retry_for_ms: 240_000 });
  async function expectServes(name: string, source: CircuitName): Promise<void> {
    const { task_id } = await tasks.submit(name, { input: CIRCUITS[source].input });
    expect(await tasks.wait(task_id, { timeout_ms: 240_000 }), cluster.output()).toMatchObject({
      status: "completed",
      public_inputs: recorded(source).public_inputs,
    });
    expect(await circuits.get(name, { inputs: true })).toHaveProperty("inputs");
  }
  const hookProof = async (source: CircuitName, { wasm, zkey } = app) =>
    (await groth16.fullProve(CIRCUITS[source].input, wasm, zkey)).publicSignals;

  await cluster.printed(/later.zkey doesn't exist/);
  await expectServes("app", "mul");
  expect(await hookProof("mul")).toEqual(recorded("mul").public_inputs);

  expect(cluster.output()).toMatch(/warning +apart: apart\.sym wasn't found.*sealing/);
  const unchecked = await tasks.submit("apart", { input: CIRCUITS.bus.input });
  expect(await tasks.wait(unchecked.task_id, { timeout_ms: 240_000 })).toHaveProperty("status", "completed");

  // Recompile the circuit without recreating its key. Nothing may reach the previous build.
  for (const kind of ["wasm", "sym"] as const) copyFileSync(circuitFiles("mul3")[kind], app[kind]);
  const task = { input: { p: 4, s: 5 } };
  const calls = [
    tasks.submit("app", task),
    tasks.batch([{ circuit: "app", ...task }]),
    circuits.get("app"),
    fetch(`${cluster.url}/api/v1/tasks/app`, { method: "POST", body: JSON.stringify(task) }).then(
      async (response) => Promise.reject(new Error(await response.text())),
    ),
  ];
  await Promise.all(calls.map((call) => expect(call).rejects.toThrow(/app\.wasm doesn't match .*zkey/)));
  // Other circuits keep working, also in a batch that arrives in many chunks.
  const inputs = [{ preimage: ["1", "2"] }, { preimage: ["x".repeat(500_000)] }];
  const { items } = await tasks.batch(inputs.map((input) => ({ circuit: "preimage", input })));
  expect(items).toMatchObject([{ status: "pending" }, { problem: { status: 400 } }]);
  await expectServes("other_final", "single");
  await cluster.printed(/not loaded +app: .*doesn't match/);

  // A submission waits for a build that finishes soon, and restoring the same build discards no tasks.
  const waiting = tasks.submit("app", task);
  truncateSync(app.zkey, 1_000);
  await sleep(1_000);
  writeBuild(build, "app", "mul");
  expect(await waiting).toHaveProperty("status", "pending");
  expect(cluster.output()).toMatch(/unchanged +app/);
  expect(cluster.output().match(/not loaded +app/g)).toHaveLength(1);
  expect(await tasks.get(unchecked.task_id)).toBeDefined();

  // Submit before the watcher has noticed the new build. The task must still use that build, because the old
  // build would reject its input.
  rmSync(build, { recursive: true });
  writeBuild(build, "app", "ordered");
  await expectServes("app", "ordered");
  await expect(tasks.submit("other_final", task)).rejects.toThrow("other_final.zkey doesn't exist");
  await expect(hookProof("mul", circuitFiles("mul"))).rejects.toThrow("earlier build");
  expect(await hookProof("ordered")).toEqual(recorded("ordered").public_inputs);
  expect(readdirSync(join(state, "3-watch/files"))).toHaveLength(4);

  writeBuild(build, "app", "mul");
  await cluster.printed(/reloading.*reloading/s);
  expect(await cluster.stop(), cluster.output()).toBe(0);
  expect(readdirSync(join(state, "3"))).toEqual(["cluster.json"]);
  expect(readFileSync(join(state, "3/cluster.json"), "utf8")).toBe("saved");
  expect([usual, join(state, "3-watch/state"), join(state, "3-watch/files")].filter(existsSync)).toEqual([]);
});
