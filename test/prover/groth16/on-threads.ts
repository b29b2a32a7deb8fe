// Computes unblinded proofs, and forces a given number of threads to take part.
//
// When run as `on-threads.ts ZKEY WTNS with|without`, it prints the proofs for 1, 2, 3 and 16 threads, with
// or without AVX2.

import { setTimeout } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { enableAvx2 } from "../../../prover/common/avx2.ts";
import { bestWidth } from "../../../prover/common/costs.ts";
import { precompute } from "../../../prover/common/msm.ts";
import { loadWitness, publicSignalsOf } from "../../../prover/common/reading.ts";
import { runNextPart, waitForParts } from "../../../prover/common/stages.ts";
import { readProvingKey } from "../../../prover/files/binary-files.ts";
import { proofOf, unblinded } from "../../../prover/groth16/blinding.ts";
import { type Groth16Key, loadKey } from "../../../prover/groth16/key.ts";
import { createWork, msmSizesOf, stagesOf, type Work } from "../../../prover/groth16/proof.ts";
import { Helpers, helpThrough } from "../../../prover/runtime/helpers.ts";
import type { VerifyingKey } from "../../../src/proofs/systems/groth16/key.ts";

// These tests terminate helper threads, so they need the same V8 flag that threads.ts sets.
setFlagsFromString("--no-wasm-code-gc");

/** The indexes of the progress counters in stages.ts. */
const [CLAIMED, FINISHED] = [0, 1];

export function withPrecomputations(key: Groth16Key): Groth16Key {
  const entries = Object.entries(key.bases).map(([msm, bases]) => [
    msm,
    { ...bases, precomputation: precompute(bases, bestWidth(bases.curve, bases.indexes.length, true)) },
  ]);
  return { ...key, bases: Object.fromEntries(entries) };
}

/**
 * Starts a proof, but holds back its first part until `release` is called. Later stages depend on that part,
 * so each helper thread that joins ends up claiming a later part and blocking on it.
 */
export function startPausedProof(helpers: Helpers, key: Groth16Key, witness: Uint32Array, threads: number) {
  const work: Work = { ...createWork(key, witness, msmSizesOf(key, witness), threads), threads_max: threads };
  const { counters, parts } = work.progress;
  const stages = stagesOf(work);
  const firstStage = stages[0]?.parts ?? 0;
  const { link, end } = helpers.begin();
  Atomics.add(counters, CLAIMED, 1);
  helpThrough(link).offer(work);
  const claimed = () => Atomics.load(counters, CLAIMED);

  async function joinedBy(count: number): Promise<void> {
    while (count > 0 && claimed() < Math.min(parts, firstStage + count)) await setTimeout(1);
  }
  /** Runs only the first part, which was held back. */
  function release(): void {
    stages[0]?.run(0);
    Atomics.add(counters, FINISHED, 1);
    Atomics.notify(counters, FINISHED);
  }
  /** Runs the parts that are left, and returns the proof as snarkjs would print it. */
  function finish(): string {
    while (runNextPart(stages, work.progress));
    if (!waitForParts(work.progress, parts)) throw new Error("a helper has failed");
    const verifyingKey = key.header.verifying_key as unknown as VerifyingKey;
    const proof = proofOf(unblinded(work.msms, verifyingKey));
    return JSON.stringify({ proof, publicSignals: publicSignalsOf(witness, verifyingKey.nPublic) });
  }
  return { work, joinedBy, release, finish, end, joined: () => Math.max(0, claimed() - firstStage) };
}

let shared = new Helpers(16);

export async function closeHelpers(): Promise<void> {
  await shared.close();
  shared = new Helpers(16);
}

export async function unblindedProof(
  key: Groth16Key,
  witness: Uint32Array,
  threads: number,
): Promise<string> {
  const { joinedBy, release, finish, end } = startPausedProof(shared, key, witness, threads);
  try {
    await joinedBy(threads - 1);
    release();
    return finish();
  } finally {
    await end();
  }
}

if (import.meta.main) {
  const [zkey = "", file = "", mode] = process.argv.slice(2);
  const avx2 = mode === "with" && enableAvx2();
  const plain = await loadKey(zkey, await readProvingKey(zkey));
  const witness = await loadWitness(file, plain.header);
  const proofs: string[] = [];
  for (const key of [plain, withPrecomputations(plain)])
    for (const threads of [1, 2, 3, 16]) proofs.push(await unblindedProof(key, witness, threads));
  console.log(JSON.stringify({ avx2, proofs }));
}
