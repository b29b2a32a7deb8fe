/** Creates test provers whose commands receive `{witness}`, for the small circuits in test/circuits. */
import { hash, randomUUID } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll } from "vitest";
import { type ArtifactCache, openArtifactCache } from "../../../worker-sim/artifacts/cache.ts";
import { createCommandProver } from "../../../worker-sim/commands/command-prover.ts";
import type { Command } from "../../../worker-sim/commands/provers-file.ts";
import type { Prover } from "../../../worker-sim/contract/prover.ts";
import type { BuiltInOptions } from "../../../worker-sim/prover/dispatch/threads.ts";
import { createProver, type ThreadProver } from "../../../worker-sim/prover/thread-prover.ts";
import { type FileServer, startFileServer } from "../artifacts/file-server.ts";

/** Returns a task for the circuit `mul`, which multiplies the public `p` by the secret `s`. */
export const mulTask = (taskId: string = randomUUID()) => ({
  circuit: "mul",
  task_id: taskId,
  input: { p: "3", s: "5" },
});

interface ServeOptions {
  /** The name of the circuit whose wasm is registered. */
  readonly wasm?: string;
  /** The wasm itself, if it isn't in test/circuits. */
  readonly code?: Buffer;
  readonly system?: string;
  /** Gives the prover its own thread, with these options. */
  readonly built_in?: BuiltInOptions;
}

/** Sets up a cache and a proving thread, and returns `serve` for creating provers. Call it once per test file. */
export function witnessProvers() {
  const root = mkdtempSync(join(tmpdir(), "troika-witness-"));
  const provers: Prover[] = [];
  let server: FileServer;
  let cache: ArtifactCache;
  let shared: ThreadProver;
  beforeAll(async () => {
    server = await startFileServer();
    const rules = { hosts: {}, loopback: true };
    cache = await openArtifactCache({ directory: join(root, "cache"), bytes_max: 1e9, rules });
    shared = createProver({ threads: 1, cache });
  });
  afterAll(async () => {
    for (const prover of [...provers, shared]) await prover.close();
    await cache.close();
    await server.close();
    rmSync(root, { recursive: true, force: true });
  });

  function artifact(name: string, given?: Buffer) {
    const content = given ?? readFileSync(new URL(`../../circuits/made/bn128/${name}`, import.meta.url));
    server.files.set(`/${name}`, content);
    return { url: `${server.url}/${name}`, sha256: hash("sha256", content), bytes: content.length };
  }

  function serve(entry: Pick<Command, "run"> & Partial<Command>, options: ServeOptions = {}) {
    const { wasm = "mul", code, system = "groth16", built_in } = options;
    const threads = built_in ? createProver({ threads: 1, cache, built_in }) : shared;
    const command = { grace_s: 1, disk_gb: 1, ...entry };
    const group = { name: "mul", commands: { mul: command, other: command } };
    const prover = createCommandProver({ group, cache, threads, env: process.env });
    provers.push(prover, ...(built_in ? [threads] : []));
    const circuit = {
      source: "registered" as const,
      name: "mul",
      vk_hash: "",
      system,
      signals: [{ name: "o" }, { name: "p", from: "input" }],
      artifacts: {
        wasm: artifact(`${wasm}.wasm`, code),
        zkey: artifact(`mul.${system === "external" ? "groth16" : system}.zkey`),
      },
    };
    for (const name of ["mul", "other"]) prover.add({ ...circuit, name });
    return Object.assign(prover, { threads });
  }
  return { root, serve };
}
