/**
 * Tests `troika start --watch` with a real cluster and pool. The same client keeps submitting tasks while the
 * circuit is rebuilt.
 */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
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
  const watched = [`app=${app.zkey}`, other.zkey, join(build, "later.zkey")];
  const cluster = await launch(state, ["--fresh", ...watched.flatMap((value) => ["--watch", value])], {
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

  truncateSync(other.zkey, 1_000);
  await cluster.printed(/other_final: .*previous build/);
  writeBuild(build, "app", "mul");
  await cluster.printed(/unchanged +app/);
  expect((await tasks.list()).items).not.toEqual([]);

  // Submit before the watcher has noticed the new build. The task must still use that build, because the old
  // build would reject its input.
  rmSync(build, { recursive: true });
  writeBuild(build, "app", "ordered");
  await expectServes("app", "ordered");
  await expectServes("other_final", "single");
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
