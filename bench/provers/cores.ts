// Measures how much faster a single proof runs on several cores than on one, with the key already loaded.
//
// The speedup on this machine's cores is measured directly. For more cores it is estimated: one thread runs
// and times each part of the work, and we then simulate the prover's schedule with those times. The
// simulation ignores contention for memory bandwidth.

import { availableParallelism } from "node:os";
import type { VerifyingKey } from "../../src/proofs/systems/groth16/key.ts";
import { assertValid } from "../../worker-sim/prover/built-in/checked.ts";
import { enableAvx2 } from "../../worker-sim/prover/common/avx2.ts";
import { mclReady } from "../../worker-sim/prover/common/mcl.ts";
import { loadWitness, publicSignalsOf } from "../../worker-sim/prover/common/reading.ts";
import { startThreads } from "../../worker-sim/prover/dispatch/threads.ts";
import { readProvingKey } from "../../worker-sim/prover/files/binary-files.ts";
import { blinded, proofOf, unblinded } from "../../worker-sim/prover/groth16/blinding.ts";
import { type Groth16Key, loadKey } from "../../worker-sim/prover/groth16/key.ts";
import { createWork, msmSizesOf, stagesOf, threadsFor } from "../../worker-sim/prover/groth16/proof.ts";
import type { ThreadJob } from "../../worker-sim/prover/thread-job.ts";
import { lineOf } from "../figure.ts";
import { AVX2, ROUNDS } from "./compare.ts";
import { fittedJob } from "./fitted-job.ts";

const REPLAYED_CORES = 16;

/** The CPU time of each phase of a proof, in milliseconds. */
interface Phases {
  /** Reading the witness, planning, adding up the results, blinding and verifying. */
  readonly serial: number;
  /** The time of each part of each stage. */
  readonly stages: readonly (readonly number[])[];
}

const total = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0);

/**
 * Runs the parts of a stage and estimates each one's CPU time. The kernel updates a thread's CPU time only
 * once per tick, and many parts are shorter than a tick. So we measure wall-clock times, and scale them to
 * add up to the stage's CPU time.
 */
function timeParts(count: number, run: (part: number) => void): number[] {
  const beganMs = threadMs();
  const clockTimes = Array.from({ length: count }, (_, part) => {
    const startMs = performance.now();
    run(part);
    return performance.now() - startMs;
  });
  const scale = (threadMs() - beganMs) / total(clockTimes);
  return clockTimes.map((ms) => ms * scale);
}

function threadMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

function processMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

async function measurePhases(key: Groth16Key, file: string, cores: number): Promise<Phases> {
  const verifyingKey = key.header.verifying_key as unknown as VerifyingKey;
  // Use the whole process's CPU time for the serial steps, because the witness file is read on other threads.
  const beganMs = processMs();
  const witness = await loadWitness(file, key.header.witness_size);
  const msmSizes = msmSizesOf(key, witness);
  const work = createWork(key, witness, msmSizes, threadsFor(key, msmSizes, cores));
  const beforeMs = processMs() - beganMs;
  const stages = stagesOf(work).map(({ parts, run }) => timeParts(parts, run));
  const endedMs = processMs();
  const msms = work.parts.map(({ msm, result }) => ({ msm, ...result }));
  const proof = proofOf(blinded(unblinded(msms, verifyingKey), verifyingKey));
  assertValid("fitted", key.header, {
    proof,
    public_inputs: publicSignalsOf(witness, verifyingKey.nPublic),
  });
  return { serial: beforeMs + processMs() - endedMs, stages };
}

/**
 * Simulates the schedule in stages.ts and returns the total time. The first free core takes the next part,
 * and each stage starts when the previous one finishes.
 */
function replay({ serial, stages }: Phases, cores: number): number {
  const lengths = stages.map((parts) => {
    const ends = Array<number>(cores).fill(0);
    for (const ms of parts) {
      const earliest = Math.min(...ends);
      ends[ends.indexOf(earliest)] = earliest + ms;
    }
    return Math.max(...ends);
  });
  return serial + total(lengths);
}

function report(name: string, samples: readonly number[]): void {
  console.log(lineOf({ name, unit: "times", better: "higher", samples }));
}

export async function replayOnManyCores(constraints: number): Promise<void> {
  if (AVX2) enableAvx2();
  await mclReady;
  const { files, task_files } = fittedJob(constraints);
  const key = await loadKey(files.zkey, await readProvingKey(files.zkey));
  const time = async (cores: number) => replay(await measurePhases(key, task_files.witness, cores), cores);
  // Discard the first proof, whose time includes JIT compilation.
  await time(1);
  const samples: number[] = [];
  while (samples.length < ROUNDS) samples.push((await time(1)) / (await time(REPLAYED_CORES)));
  report(`${constraints} constraints: speed on ${REPLAYED_CORES} cores, replayed`, samples);
}

export async function measureOnAllCores(work: string, job: ThreadJob): Promise<void> {
  const cores = availableParallelism();
  // Report no spare memory to disable point precomputation, which would occupy a core in the background.
  const sides = [1, cores].map((count) => startThreads(1, count, { avx2: AVX2, spareBytes: () => 0 }));
  const samples: number[] = [];
  for (let round = 0; round <= ROUNDS; round++) {
    const times: number[] = [];
    for (const { run } of sides) {
      const made = await run(job);
      times.push(made.type === "proved" ? made.duration_ms : Number.NaN);
    }
    const [onOne = 0, onAll = 0] = times;
    // Discard the first round, which includes starting the helper threads and compiling their code.
    if (round > 0) samples.push(onOne / onAll);
  }
  await Promise.all(sides.map(({ close }) => close()));
  report(`${work}: speed on ${cores} cores, measured`, samples);
}
