/**
 * Implements `npm run trial -- released-pools`, which tests the last release's pool against the current cluster,
 * and the current pool against the last released cluster.
 *
 * Each pool gets one task for its built-in prover, and three for a command that fails once. The last released
 * cluster is then upgraded while these pools keep failing their tasks. The trial needs the git history, as
 * well as Python, Rust and Go for the clients and their `job` helpers.
 */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { createClient } from "../../src/client/index.ts";
import { RULES_VERSION } from "../../src/state-machine/index.ts";
import { eventually, ready, startCluster } from "../cluster/harness.ts";
import { sp1Fixture, ZKVM_WORKER } from "../proofs/registered/fixtures.ts";
import { commitOf, LAST_RELEASE } from "../release/releases.ts";
import { checkOut } from "../support/checkout.ts";
import { killOnExit, removeOnExit } from "../support/children.ts";
import { startWorkerd } from "../support/workerd.ts";
import { checkInputLists } from "./released-cli.ts";
import { checkClients } from "./released-clients.ts";
import { checkHelpers } from "./released-helpers.ts";
import { checkHolds } from "./released-holds.ts";

const { program_vkey, proof, public_values } = sp1Fixture("6.1");

const newDirectory = () => removeOnExit(mkdtempSync(join(tmpdir(), "troika-releases-")));

function startPool(checkout: URL, url: string, circuit: string, run: readonly string[]) {
  const home = newDirectory();
  writeFileSync(join(home, "provers.json"), JSON.stringify({ circuits: { [circuit]: { run } } }));
  const env = {
    PATH: process.env.PATH,
    HOME: home,
    MASTER_URL: url,
    WORKER_ID: `pool-of-${circuit}`,
    CONCURRENCY: "1",
    PROVERS_FILE: join(home, "provers.json"),
    PROOF: JSON.stringify({ proof, public_values }),
  };
  const args = [fileURLToPath(new URL("cli/main.ts", checkout)), "pool"];
  return killOnExit(spawn(process.execPath, args, { env, stdio: ["ignore", "ignore", "inherit"] }));
}

/** Checks that the pool from `checkout` can prove tasks for a cluster that runs `worker`. */
async function proves(checkout: URL, worker: URL): Promise<void> {
  const cluster = await startCluster({}, worker);
  try {
    await ready(cluster);
    const client = createClient({ url: cluster.url });
    await client.circuits.put("block", { system: "sp1", program_vkey, versions: ["6.1"] });
    const run = ["/bin/sh", "-c", 'mkdir ~/failed && exit 3; sleep 1.5; echo "$PROOF"'];
    const pool = startPool(checkout, cluster.url, "block", run);
    const exited = once(pool, "exit");
    const builtIn = await cluster.post("/api/v1/tasks/preimage", { preimage: ["7", "8"] });
    const blocks = await Promise.all(
      [1, 2, 3].map(() => client.tasks.submit("block", { input: { block: randomUUID() } })),
    );
    let spent = 0;
    for (const taskId of [String(builtIn.body.task_id), ...blocks.map((task) => task.task_id)]) {
      const task = await client.tasks.wait(taskId, { timeout_ms: 90_000 });
      assert.equal(task.status, "completed", task.error);
      spent += task.attempts_spent;
    }
    assert.equal(spent, 1, "only the one failure spends an attempt");
    pool.kill("SIGTERM");
    assert.deepEqual(await exited, [0, null]);
    assert.deepEqual((await client.workers.list()).items, []);
  } finally {
    await cluster.stop();
  }
}

/**
 * Checks that failing tasks survive a cluster upgrade. Each pool has its own circuit, whose prover is fixed
 * only after the upgrade.
 */
async function finishesAfterUpgrade(checkouts: readonly URL[], worker: URL): Promise<void> {
  const cluster = await startWorkerd({}, [], worker);
  const client = createClient({ url: cluster.url });
  const repaired = join(newDirectory(), "repaired");
  const run = ["/bin/sh", "-c", `test -e '${repaired}' && echo "$PROOF"`];
  const taskIds: string[] = [];
  const pools = [];
  try {
    for (const [nth, checkout] of checkouts.entries()) {
      const circuit = `block-${nth}`;
      await client.circuits.put(circuit, { system: "sp1", program_vkey, versions: ["6.1"] });
      for (const block of [1, 2, 3, 4])
        taskIds.push((await client.tasks.submit(circuit, { input: { block } })).task_id);
      pools.push(startPool(checkout, cluster.url, circuit, run));
    }
    const failAgain = async (times: number): Promise<void> => {
      const failures = async (taskId: string) =>
        (await client.tasks.attempts(taskId)).items.filter(({ outcome }) => outcome === "failed").length;
      const before = await Promise.all(taskIds.map(failures));
      for (const [nth, taskId] of taskIds.entries())
        await eventually(
          `${taskId} fails`,
          async () => (await failures(taskId)) >= (before[nth] ?? 0) + times,
          300_000,
        );
    };
    await failAgain(2);
    await cluster.install(ZKVM_WORKER);
    await cluster.kill();
    await cluster.start();
    await client.cluster.finalize();
    await eventually(
      "the new rules apply",
      async () => (await client.status()).versions.rules === RULES_VERSION,
      300_000,
    );
    await failAgain(1);
    writeFileSync(repaired, "");
    for (const taskId of taskIds) {
      const task = await client.tasks.wait(taskId, { timeout_ms: 300_000 });
      assert.equal(task.status, "completed", task.error);
    }
    assert.deepEqual(
      cluster.logs.filter((line) => /stopping this instance|state: .*differs/.test(line)),
      [],
    );
  } finally {
    for (const pool of pools) pool.kill("SIGKILL");
    await cluster.close();
  }
}

/**
 * Checks that our CLI's backup imports into the cluster that runs `worker`, with either CLI. The source runs
 * `worker` too, because a finalized cluster's export is too new for it.
 */
async function importsInto(worker: URL, checkout: URL): Promise<void> {
  const [source, destination] = [await startCluster({}, worker), await startCluster({}, worker)];
  try {
    await Promise.all([source, destination].map((cluster) => ready(cluster)));
    const backup = join(newDirectory(), "backup");
    const troika = (from: URL, ...words: string[]) =>
      promisify(execFile)(process.execPath, [fileURLToPath(new URL("cli/main.ts", from)), ...words]);
    await troika(ours, "backup", backup, "--url", source.url);
    for (const from of [checkout, ours])
      assert.match((await troika(from, "import", backup, "--url", destination.url)).stdout, /^Imported/);
  } finally {
    await Promise.all([source.stop(), destination.stop()]);
  }
}

const ours = new URL("../..", import.meta.url);
const released = new URL("..", (await checkOut(commitOf(LAST_RELEASE), console.log)).entry);
const releasedWorker = new URL("test/support/zkvm-worker.ts", released);
await proves(released, ZKVM_WORKER);
console.log(`ok: the pool of ${LAST_RELEASE} with this cluster`);
await proves(ours, releasedWorker);
console.log(`ok: this pool with the cluster of ${LAST_RELEASE}`);
await importsInto(releasedWorker, released);
console.log(`ok: a new backup's import into the cluster of ${LAST_RELEASE}`);
await checkInputLists(released);
console.log(`ok: the CLI and pool of ${LAST_RELEASE} with a circuit that has an input list`);
await checkClients(released, console.log);
await checkHelpers(released, console.log);
await checkHolds(released);
console.log(`ok: files and holds through an upgrade from ${LAST_RELEASE}, a rollback and finalizing`);
await finishesAfterUpgrade([released, ours], releasedWorker);
console.log(
  `ok: the cluster of ${LAST_RELEASE} is upgraded while both pools fail their tasks, and finishes them`,
);
