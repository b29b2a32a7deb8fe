// The quotient and the four MSMs of a Groth16 proof (Groth 2016, section 3.2, with r = s = 0), on one thread or on several.
//
// Each proof allocates its own buffers, and none is ever reused for another proof. The results of the MSMs reveal the witness, so only
// blinding.ts may read them.

import { type Help, runWithHelp, type SharedWork } from "../common/help.ts";
import { WORDS } from "../common/limbs.ts";
import { type BitSums, computeMsmPart, emptyBitSums, msmSizeOf, sharedArray } from "../common/msm.ts";
import { type PlannedPart, planMsms, usefulThreads } from "../common/plan.ts";
import { createProgress, type Stage, waitForParts } from "../common/stages.ts";
import { ROW_DOUBLES, shapeOf } from "./fft.ts";
import { type Groth16Key, MSMS, type MsmName } from "./key.ts";
import { quotientStages } from "./quotient.ts";

/** The effective size of each MSM, as `MsmSize` defines it. */
export type MsmSizes = Readonly<Record<MsmName, number>>;

export interface PartialMsm extends BitSums {
  readonly msm: MsmName;
}

/** Everything that a thread needs to join a proof. All arrays are in shared memory. */
export interface Work extends SharedWork {
  readonly key: Groth16Key;
  readonly witness: Uint32Array;
  /** The rows of the FFT. They are in no object, whose hidden class V8 would free after each proof, with the code that reads it. */
  readonly matrix: Float64Array;
  readonly quotient: Uint32Array;
  readonly parts: readonly (PlannedPart<MsmName> & { readonly result: BitSums })[];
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

export function msmSizesOf({ bases }: Groth16Key, witness: Uint32Array): MsmSizes {
  const size = (msm: MsmName) => msmSizeOf(bases[msm], witness);
  return { A: size("A"), B: size("B"), C: size("C"), H: bases.H.indexes.length };
}

const msmsOf = ({ bases }: Groth16Key, msm_sizes: MsmSizes) =>
  MSMS.map((msm) => ({ msm, bases: bases[msm], size: msm_sizes[msm] }));

/** Returns the number of threads among which a proof is split, if it has this many cores. */
export const threadsFor = (key: Groth16Key, msm_sizes: MsmSizes, cores: number): number =>
  Math.min(cores, usefulThreads(msmsOf(key, msm_sizes)));

/**
 * Plans the MSMs of one proof, and allocates the buffers that its threads share.
 * @param witness must be in shared memory if helper threads are to join
 * @param threads the number of threads among which the MSMs are split
 */
export function createWork(
  key: Groth16Key,
  witness: Uint32Array,
  msm_sizes: MsmSizes,
  threads: number,
): Work {
  const { header, bases } = key;
  const parts = planMsms(msmsOf(key, msm_sizes), threads);
  const shape = shapeOf(header.domain);
  const work = {
    key,
    witness,
    matrix: sharedArray(Float64Array, shape.width * shape.height * ROW_DOUBLES),
    quotient: sharedArray(Uint32Array, header.domain * WORDS),
    parts: parts.map((part) => ({ ...part, result: emptyBitSums(bases[part.msm], part) })),
    threads_max: threadsFor(key, msm_sizes, Infinity),
    scalar_count: header.domain + header.witness_size,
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
  key: Groth16Key,
  witness: Uint32Array,
  help?: Help<Work>,
): { readonly msms: readonly PartialMsm[]; readonly msm_sizes: MsmSizes } {
  const msm_sizes = msmSizesOf(key, witness);
  const work = createWork(key, witness, msm_sizes, threadsFor(key, msm_sizes, help?.cores() ?? 1));
  if (!runWithHelp(work, stagesOf(work), help)) return computeMsms(key, witness);
  return { msms: resultsOf(work), msm_sizes };
}
