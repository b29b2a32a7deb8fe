/**
 * Checks that the last release's CLI and pool work with a circuit whose definition lists its inputs. Part of
 * the `released-pools` trial.
 */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { globSync, mkdtempSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { startCluster } from "../../testing/index.ts";
import { circuitFiles } from "../circuits/index.ts";
import { killOnExit, removeOnExit } from "../support/children.ts";

export async function checkInputLists(released: URL): Promise<void> {
  const cluster = await startCluster({ variables: { REPLICAS: "1" } });
  const { circuits, tasks } = cluster.client;
  const home = removeOnExit(mkdtempSync(join(tmpdir(), "troika-released-cli-")));
  const options = {
    cwd: home,
    env: { PATH: process.env.PATH, HOME: home, TMPDIR: home, TROIKA_URL: cluster.url },
  };
  const main = (checkout: URL) => fileURLToPath(new URL("cli/main.ts", checkout));
  const troika = async (checkout: URL, ...args: readonly string[]) =>
    (await promisify(execFile)(process.execPath, [main(checkout), ...args], options)).stdout;
  const { wasm, zkey } = circuitFiles("mul");
  const inputs = ["p", "s"].map((name) => ({ name, count: 1 }));
  try {
    for (const checkout of [new URL("../..", import.meta.url), released]) {
      await troika(checkout, "circuits", "add", "mul", "--wasm", wasm, "--zkey", zkey);
      assert.deepEqual(Object(await circuits.get("mul", { inputs: true })).inputs, inputs);
    }
    assert.match(await troika(released, "circuits", "show", "mul"), /p \(from the input\)/);
    const { task_id } = await tasks.submit("mul", { input: { p: 2, s: 3 } });
    assert.match(await troika(released, "pool", "--try", task_id), /The proof is valid/);

    await troika(released, "backup", "backup");
    const [exported = ""] = globSync("backup/**/*.jsonl", { cwd: home });
    assert.ok(readFileSync(join(home, exported), "utf8").includes(JSON.stringify(inputs)));

    const pool = killOnExit(
      spawn(process.execPath, [main(released), "pool", "--concurrency", "1"], {
        ...options,
        stdio: "ignore",
      }),
    );
    assert.match(
      await troika(released, "submit", "mul", '{"p":2,"s":4}').finally(() => pool.kill("SIGKILL")),
      /proof verified/,
    );
  } finally {
    await cluster.close();
  }
}
