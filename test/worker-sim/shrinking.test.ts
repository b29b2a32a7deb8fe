// Tests that a pool stops threads to make room for a proof that wouldn't fit in the machine otherwise. The
// threads and proofs are real, but the proofs reserve far more memory than they use.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Worker } from "node:worker_threads";
import { expect, onTestFinished, test, vi } from "vitest";
import { createClient } from "../../src/client/create.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { assembleWithProvers } from "../../worker-sim/pool/own-provers.ts";
import { CURVE_NAMES } from "../../worker-sim/prover/common/curve-parameters.ts";
import { startThreads } from "../../worker-sim/prover/dispatch/threads.ts";
import { CIRCUITS, circuitFiles } from "../circuits/index.ts";

const { signal } = new AbortController();
const job = { circuit: "mul", task_id: "a", input: CIRCUITS.mul.input, files: circuitFiles("mul") };
const proofOf = (bytes: number, curve = "bn128") => ({
  bytes,
  built_in: { zkey: "a", key_bytes: 0, fallback_bytes: 0, curve },
});

/** Assembles a pool on a machine with 1 GB of memory. */
async function smallPool(threads: number, cores: number) {
  const limit = vi.spyOn(process, "constrainedMemory").mockReturnValue(1e9);
  const directory = mkdtempSync(join(tmpdir(), "troika-shrinking-"));
  const env = {
    CONCURRENCY: String(threads),
    PROOF_CORES: String(cores),
    ARTIFACTS_DIR: join(directory, "artifacts"),
    SPOOL_DIR: join(directory, "spool"),
  };
  const context = { client: createClient({ url: "http://127.0.0.1:1" }), log() {}, env };
  const { assembly, proverOptions } = await assembleWithProvers(readPoolConfiguration(env), context);
  onTestFinished(async () => {
    limit.mockRestore();
    await assembly.close();
    rmSync(directory, { recursive: true });
  });
  return { machine: assembly.machine, options: proverOptions.built_in };
}

test.each([
  [1, 2, 700e6],
  [8, 2, 700e6],
  [8, 16, 640e6],
])(
  "with %i threads and %i cores, a pool accepts proofs of up to %i bytes on either curve",
  async (threads, cores, largest) => {
    const { machine } = await smallPool(threads, cores);
    for (const curve of CURVE_NAMES) {
      machine.assertFits(proofOf(largest, curve));
      expect(() => machine.assertFits(proofOf(largest + 1, curve))).toThrow("a proof needs about");
    }
  },
);

test.each([
  ["a proof that fits beside every thread", 2, [proofOf(70e6)], { threads: 8, cores: 2 }],
  ["a slightly larger proof", 2, [proofOf(71e6)], { threads: 7, cores: 2 }],
  ["the largest proof", 2, [proofOf(700e6)], { threads: 1, cores: 2 }],
  ["a second curve", 2, [proofOf(1e6, "bls12381"), proofOf(70e6)], { threads: 4, cores: 2 }],
  ["too many helpers", 16, [proofOf(1e6)], { threads: 1, cores: 3 }],
  ["another prover's rough estimate", 2, [{ bytes: 700e6 }], { threads: 8, cores: 2 }],
])("a pool keeps the threads that fit, given %s", async (_, cores, demands, expected) => {
  const { machine, options } = await smallPool(8, cores);
  const counts = [];
  for (const demand of demands) {
    const { leave } = await machine.enter(demand, signal);
    counts.push(options?.allowedCounts?.());
    leave();
  }
  expect([counts.at(-1), options?.allowedCounts?.()]).toEqual([expected, { threads: 8, cores }]);
});

test("threads finish their jobs and stop for a large proof, and restart after it", async () => {
  const workers = new Set<Worker>();
  const track = (worker: Worker) => workers.add(worker.once("exit", () => workers.delete(worker)));
  process.on("worker", track);
  onTestFinished(() => void process.off("worker", track));
  const { machine, options } = await smallPool(2, 1);
  const threads = startThreads(2, 1, options);
  onTestFinished(() => threads.close());
  const proveTwo = () => Promise.all([threads.run(job), threads.run(job)]);
  const proved = [{ type: "proved" }, { type: "proved" }];
  await threads.run(job);

  // The second thread hasn't proved yet, so it is still busy when the first one becomes free.
  const earlier = proveTwo();
  await new Promise(setImmediate);
  const { leave } = await machine.enter(proofOf(700e6, "bls12381"), signal);
  expect(await Promise.all([earlier, proveTwo()])).toMatchObject([proved, proved]);
  expect(workers.size).toBe(1);

  leave();
  expect(await proveTwo()).toMatchObject(proved);
  expect(workers.size).toBe(2);
});
