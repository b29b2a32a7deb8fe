/**
 * `npm run released-pools`: the pool of each release proves for this cluster, and this pool for the cluster of the last release.
 * Each gets a task for its threads, and three for a command that fails once. It needs git history.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { createClient } from "../../src/client/index.ts";
import { ready, startCluster } from "../cluster/harness.ts";
import { sp1Fixture, ZKVM_WORKER } from "../proofs/registered/fixtures.ts";
import { COMMITS } from "../release/releases.ts";
import { checkOut } from "../support/checkout.ts";
import { directoryEndsWithUs, endsWithUs } from "../support/children.ts";

const { program_vkey, proof, public_values } = sp1Fixture("6.1");

/** @param checkout whose pool proves */
async function proves(checkout: URL, worker: URL): Promise<void> {
  const cluster = await startCluster({}, worker);
  const home = directoryEndsWithUs(mkdtempSync(join(tmpdir(), "troika-releases-")));
  try {
    await ready(cluster);
    const client = createClient({ url: cluster.url });
    await client.circuits.put("block", { system: "sp1", program_vkey, versions: ["6.1"] });
    const run = ["/bin/sh", "-c", 'mkdir ~/failed && exit 3; sleep 1.5; echo "$PROOF"'];
    writeFileSync(join(home, "provers.json"), JSON.stringify({ circuits: { block: { run } } }));
    const env = {
      PATH: process.env.PATH,
      HOME: home,
      MASTER_URL: cluster.url,
      CONCURRENCY: "1",
      PROVERS_FILE: join(home, "provers.json"),
      PROOF: JSON.stringify({ proof, public_values }),
    };
    // The first release has its command line elsewhere, and proves only with threads.
    const has_commands = existsSync(new URL("cli", checkout));
    const program = fileURLToPath(new URL(has_commands ? "cli/main.ts" : "worker-sim/main.ts", checkout));
    const pool = endsWithUs(
      spawn(process.execPath, [program, "pool"], { env, stdio: ["ignore", "ignore", "inherit"] }),
    );
    const exited = once(pool, "exit");
    const built_in = await cluster.post("/api/v1/tasks/preimage", { preimage: ["7", "8"] });
    const blocks = await Promise.all(
      (has_commands ? [1, 2, 3] : []).map(() =>
        client.tasks.submit("block", { input: { block: randomUUID() } }),
      ),
    );
    let spent = 0;
    for (const task_id of [String(built_in.body.task_id), ...blocks.map((task) => task.task_id)]) {
      const task = await client.tasks.wait(task_id, { timeout_ms: 90_000 });
      assert.equal(task.status, "completed", task.error);
      spent += task.attempts_spent;
    }
    assert.equal(spent, Number(has_commands), "only the one failure spends an attempt");
    pool.kill("SIGTERM");
    assert.deepEqual(await exited, [0, null]);
    assert.deepEqual((await client.workers.list()).items, []);
  } finally {
    await cluster.stop();
  }
}

for (const release of COMMITS) {
  const checkout = new URL("..", (await checkOut(release, console.log)).entry);
  await proves(checkout, ZKVM_WORKER);
  console.log(`ok: the pool of ${release} with this cluster`);
  if (release !== COMMITS.at(-1)) continue;
  await proves(new URL("../..", import.meta.url), new URL("test/support/zkvm-worker.ts", checkout));
  console.log(`ok: this pool with the cluster of ${release}`);
}
