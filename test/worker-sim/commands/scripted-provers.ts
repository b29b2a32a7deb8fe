/** Creates test provers that run a script for a single circuit, backed by a temporary cache. */
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll } from "vitest";
import { type ArtifactCache, openArtifactCache } from "../../../worker-sim/artifacts/cache.ts";
import { type CommandProver, createCommandProver } from "../../../worker-sim/commands/command-prover.ts";
import { openFailedOutputs } from "../../../worker-sim/commands/failed-outputs.ts";
import type { Command } from "../../../worker-sim/commands/provers-file.ts";
import type { RegisteredCircuit } from "../../../worker-sim/prover/downloads/registered-circuit.ts";

const unexpected = () => Promise.reject(new Error("no witness was asked for"));
export const NO_THREADS = { size: 1, assist: unexpected };
export const TASK = { circuit: "block", task_id: "task-1", input: { n: 1 } } as const;

/**
 * Sets up a cache, and returns `serve` for creating provers that use it. Call it once per test file. The
 * circuit is external unless the `circuit` argument of `serve` specifies a proof system.
 */
export function scriptedProvers({ behind_link = false } = {}) {
  const root = mkdtempSync(join(tmpdir(), "troika-scripted-"));
  const provers: CommandProver[] = [];
  const failedOutputs = openFailedOutputs(false, root);
  let cache: ArtifactCache;
  beforeAll(async () => {
    const rules = { hosts: {}, loopback: true };
    if (behind_link) symlinkSync(root, join(root, "link"));
    const directory = join(root, behind_link ? "link/cache" : "cache");
    cache = await openArtifactCache({ directory, bytes_max: 1e9, rules });
  });
  afterAll(async () => {
    await Promise.all(provers.map((prover) => prover.close()));
    await cache.close();
    failedOutputs.close();
    rmSync(root, { recursive: true, force: true });
  });

  function serve(entry: Pick<Command, "run"> & Partial<Command>, circuit: Partial<RegisteredCircuit> = {}) {
    const logged: string[] = [];
    const prover = createCommandProver({
      group: { name: "block", commands: { block: { grace_s: 20, disk_gb: 1, ...entry } } },
      cache,
      threads: NO_THREADS,
      env: process.env,
      failed_outputs: failedOutputs,
      log: (message) => void logged.push(message),
    });
    provers.push(prover);
    const external = { name: "block", source: "registered", vk_hash: "", system: "external" } as const;
    prover.add({ ...external, signals: [], artifacts: {}, ...circuit });
    return Object.assign(prover, { logged });
  }
  return { root, serve };
}
