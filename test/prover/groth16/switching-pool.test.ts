// Checks that a complete pool finds a registered key's derived points in ARTIFACTS_DIR, and reports the
// switch. switches.test.ts covers when a key switches.

import { createHash } from "node:crypto";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { readProvingKey } from "../../../prover/files/binary-files.ts";
import { derive } from "../../../prover/groth16/derivation.ts";
import { loadKey } from "../../../prover/groth16/key.ts";
import { createClient } from "../../../src/client/index.ts";
import { readPoolConfiguration } from "../../../worker-sim/pool/configuration.ts";
import { PoolMetrics } from "../../../worker-sim/pool/metrics.ts";
import { createPool } from "../../../worker-sim/pool/pool.ts";
import { CIRCUITS, circuitFiles, recorded } from "../../circuits/index.ts";
import { startFileServer } from "../../worker-sim/artifacts/file-server.ts";
import { startCoordinator } from "../../worker-sim/coordinator.ts";
import { directory } from "./changed-keys.ts";
import { writeDerived } from "./derived-points.ts";

const SLOW = { timeout: 110_000 };

test("a restarted pool switches to cached points, and logs and counts the switch once", async () => {
  const [coordinator, server] = [await startCoordinator(), await startFileServer()];
  const files = circuitFiles("bits");
  function artifact(path: string) {
    const content = readFileSync(path);
    const sha256 = createHash("sha256").update(content).digest("hex");
    server.files.set(`/${sha256}`, content);
    return { url: `${server.url}/${sha256}`, sha256, bytes: content.length };
  }
  const artifacts = { wasm: artifact(files.wasm), zkey: artifact(files.zkey) };
  const signals = [{ name: "digest", count: 256 }, { name: "tag" }];
  coordinator.circuits.push({
    source: "registered",
    name: "bits",
    vk_hash: "1",
    system: "groth16",
    signals,
    artifacts,
  });
  mkdirSync(join(directory, "files"));
  const derived = derive(await loadKey(files.zkey, await readProvingKey(files.zkey)));
  writeDerived(join(directory, "files", `derived-1-${artifacts.zkey.sha256}`), derived);

  const metrics = new PoolMetrics();
  const log: unknown[] = [];
  const pool = await createPool({
    configuration: readPoolConfiguration({
      TROIKA_URL: coordinator.url,
      CONCURRENCY: "1",
      ARTIFACTS_DIR: directory,
    }),
    client: createClient({ url: coordinator.url }),
    metrics,
    log: (message, fields) => /points|faster|built-in prover/.test(message) && log.push([message, fields]),
    env: process.env,
  });
  const ended = pool.run();
  onTestFinished(async () => {
    pool.drain();
    await ended;
    await Promise.all([server.close(), coordinator.close()]);
  });
  async function prove(): Promise<void> {
    const taskId = crypto.randomUUID();
    coordinator.queue.push({ circuit: "bits", task_id: taskId, input: CIRCUITS.bits.input });
    await expect.poll(() => coordinator.completed.has(taskId), SLOW).toBe(true);
    expect(coordinator.completed.get(taskId)?.public_inputs).toEqual(recorded("bits").public_inputs);
  }
  await expect.poll(() => prove().then(() => log.length), SLOW).toBe(1);
  await prove();
  expect(log).toEqual([
    ["switched to faster proofs for a frequently used key", { circuit: "bits", points: "cached" }],
  ]);
  expect(await metrics.render({ held: 0, slots: 1 })).toContain("\ntroika_pool_key_switches_total 1\n");
}, 120_000);
