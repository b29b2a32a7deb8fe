/** Creates test provers whose commands receive `{witness}`, for the small circuits in test/circuits. */
import { hash, randomUUID } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll } from "vitest";
import { type ArtifactCache, openArtifactCache } from "../../../worker-sim/artifacts/cache.ts";
import { type CommandProver, createCommandProver } from "../../../worker-sim/commands/command-prover.ts";
import type { Command } from "../../../worker-sim/commands/provers-file.ts";
import { createProver, type ThreadProver } from "../../../worker-sim/prover/thread-prover.ts";
import { type FileServer, startFileServer } from "../artifacts/file-server.ts";

/** Returns a task for the circuit `mul`, which multiplies the public `p` by the secret `s`. */
export const mulTask = (taskId: string = randomUUID()) => ({
  circuit: "mul",
  task_id: taskId,
  input: { p: "3", s: "5" },
});

/** Sets up a cache and a proving thread, and returns `serve` for creating provers. Call it once per test file. */
export function witnessProvers() {
  const root = mkdtempSync(join(tmpdir(), "troika-witness-"));
  const provers: CommandProver[] = [];
  let server: FileServer;
  let cache: ArtifactCache;
  let threads: ThreadProver;
  beforeAll(async () => {
    server = await startFileServer();
    const rules = { hosts: {}, loopback: true };
    cache = await openArtifactCache({ directory: join(root, "cache"), bytes_max: 1e9, rules });
    threads = createProver({ threads: 1, cache });
  });
  afterAll(async () => {
    await Promise.all(provers.map((prover) => prover.close()));
    await threads.close();
    await cache.close();
    await server.close();
    rmSync(root, { recursive: true, force: true });
  });

  function artifact(name: string) {
    const content = readFileSync(new URL(`../../circuits/made/bn128/${name}`, import.meta.url));
    server.files.set(`/${name}`, content);
    return { url: `${server.url}/${name}`, sha256: hash("sha256", content), bytes: content.length };
  }

  function serve(entry: Pick<Command, "run"> & Partial<Command>, { wasm = "mul", system = "groth16" } = {}) {
    const group = { name: "mul", commands: { mul: { grace_s: 1, disk_gb: 1, ...entry } } };
    const prover = createCommandProver({ group, cache, threads, env: process.env });
    provers.push(prover);
    prover.add({
      source: "registered",
      name: "mul",
      vk_hash: "",
      system,
      signals: [{ name: "o" }, { name: "p", from: "input" }],
      artifacts: { wasm: artifact(`${wasm}.wasm`), zkey: artifact(`mul.${system}.zkey`) },
    });
    return prover;
  }
  return { root, serve };
}
