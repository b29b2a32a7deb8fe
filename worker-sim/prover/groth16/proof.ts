// The quotient and the four MSMs of a Groth16 proof (Groth 2016, section 3.2, with r = s = 0), on one thread or on several.
//
// Each proof allocates its own buffers, and none is ever reused for another proof. The results of the MSMs reveal the witness, so only
// blinding.ts may read them.

import type { MsmName, MsmSizes } from "./costs.ts";
import { ROW_DOUBLES, shapeOf } from "./fft.ts";
import type { LoadedKey } from "./key.ts";
import { WORDS } from "./limbs.ts";
import { type BitSums, computeMsmPart, emptyBitSums, msmSizeOf, sharedArray } from "./msm.ts";
import { type PlannedPart, planMsms, usefulThreads } from "./plan.ts";
import { quotientStages } from "./quotient.ts";
import { createProgress, type Progress, runNextPart, type Stage, waitForParts } from "./stages.ts";

export interface PartialMsm extends BitSums {
  readonly msm: MsmName;
}

/** Everything that a thread needs to join a proof. All arrays are in shared memory. */
export interface Work {
  readonly key: LoadedKey;
  readonly witness: Uint32Array;
  /** The rows of the FFT. They are in no object, whose hidden class V8 would free after each proof, with the code that reads it. */
  readonly matrix: Float64Array;
  readonly quotient: Uint32Array;
  readonly parts: readonly (PlannedPart & { readonly result: BitSums })[];
  readonly threads_max: number;
  readonly progress: Progress;
}

/** Lets a proving thread use the pool's idle cores, on which helper threads compute parts of its proof. */
export interface Help {
  /** Returns this proof's current share of the pool's cores, including the core of the calling thread. */
  cores(): number;
  /** Lets helpers join the work, now or whenever cores become idle. */
  offer(work: Work): void;
}

export function stagesOf({ key, witness, matrix, quotient, parts }: Omit<Work, "progress">): Stage[] {
  function run(index: number): void {
    const part = parts[index];
    if (part === undefined) throw new Error(`the plan has no part ${index}`);
    computeMsmPart(key.bases[part.msm], part.msm === "H" ? quotient : witness, part, part.result);
  }
  return [
    ...quotientStages(new Uint32Array(key.terms), witness, matrix, quotient),
    { parts: parts.length, run },
  ];
}

export function msmSizesOf({ bases }: LoadedKey, witness: Uint32Array): MsmSizes {
  const size = (msm: MsmName) => msmSizeOf(bases[msm], witness);
  return { A: size("A"), B: size("B"), C: size("C"), H: bases.H.indexes.length };
}

/**
 * Plans the MSMs of one proof, and allocates the buffers that its threads share.
 * @param witness must be in shared memory if helper threads are to join
 * @param threads the number of threads among which the MSMs are split
 */
export function createWork(key: LoadedKey, witness: Uint32Array, msm_sizes: MsmSizes, threads: number): Work {
  const { header, bases } = key;
  const parts = planMsms(bases, msm_sizes, threads);
  const shape = shapeOf(header.domain);
  const work = {
    key,
    witness,
    matrix: sharedArray(Float64Array, shape.width * shape.height * ROW_DOUBLES),
    quotient: sharedArray(Uint32Array, header.domain * WORDS),
    parts: parts.map((part) => ({ ...part, result: emptyBitSums(bases[part.msm], part) })),
    threads_max: usefulThreads(bases, msm_sizes),
  };
  return { ...work, progress: createProgress(stagesOf(work)) };
}

/** Blocks until all threads have finished their parts of the proof, and returns the partial results of the MSMs. */
export function resultsOf({ parts, progress }: Work): PartialMsm[] {
  if (!waitForParts(progress, progress.parts)) throw new Error("a helper has failed");
  return parts.map(({ msm, result }) => ({ msm, ...result }));
}

/** Computes the quotient and the MSMs. The calling thread does all work that no helper thread claims, so it needs no helper to finish. */
export function computeMsms(
  key: LoadedKey,
  witness: Uint32Array,
  help?: Help,
): { readonly msms: readonly PartialMsm[]; readonly msm_sizes: MsmSizes } {
  const msm_sizes = msmSizesOf(key, witness);
  const threads = Math.min(help?.cores() ?? 1, usefulThreads(key.bases, msm_sizes));
  const work = createWork(key, witness, msm_sizes, threads);
  const stages = stagesOf(work);
  // The work is offered to helper threads once, as soon as this proof's share is more than one core. While all cores are busy it is not
  // offered, so no other thread gets a reference to its buffers, which only a garbage collection in that thread would release.
  let unasked = work.threads_max > 1 ? help : undefined;
  do {
    if (unasked === undefined || unasked.cores() === 1) continue;
    unasked.offer(work);
    unasked = undefined;
  } while (runNextPart(stages, work.progress));
  // If a helper thread has died, its part of the work is incomplete. Neither the arithmetic nor the witness is at fault, so this thread
  // computes the proof again without helpers.
  if (help !== undefined && !waitForParts(work.progress, work.progress.parts))
    return computeMsms(key, witness);
  return { msms: resultsOf(work), msm_sizes };
}
