// The quotient and the four MSMs of a Groth16 proof (Groth 2016, section 3.2, with r = s = 0), on one thread or on several.
//
// Each proof allocates its own buffers, and none is ever reused for another proof. The results of the MSMs reveal the witness, so only
// blinding.ts may read them.

import type { Loads, SumName } from "./costs.ts";
import { type Matrix, ROW_DOUBLES, shapeOf } from "./fft.ts";
import type { LoadedKey } from "./key.ts";
import { WORDS } from "./limbs.ts";
import { type PlannedPart, planMsms, usefulThreads } from "./plan.ts";
import { quotientStages } from "./quotient.ts";
import { createProgress, type Progress, runNextPart, type Stage, waitForParts } from "./stages.ts";
import { type BitSums, computeMsmPart, emptyBitSums, loadOf, sharedArray } from "./sums.ts";

export interface PartialSum extends BitSums {
  readonly sum: SumName;
}

/** Everything that a thread needs to join a proof. All arrays are in shared memory. */
export interface Work {
  readonly key: LoadedKey;
  readonly witness: Uint32Array;
  readonly matrix: Matrix;
  readonly quotient: Uint32Array;
  readonly parts: readonly (PlannedPart & { readonly result: BitSums })[];
  readonly threads_max: number;
  readonly progress: Progress;
}

/** A proving thread's view of the pool's idle cores. */
export interface Help {
  /** Returns the number of cores that the proof can expect now, with its own. */
  cores(): number;
  /** Lets helpers join the work, now or whenever cores become idle. */
  offer(work: Work): void;
}

export function stagesOf({ key, witness, matrix, quotient, parts }: Omit<Work, "progress">): Stage[] {
  function run(index: number): void {
    const part = parts[index];
    if (part === undefined) throw new Error(`the plan has no part ${index}`);
    computeMsmPart(key.bases[part.sum], part.sum === "H" ? quotient : witness, part, part.result);
  }
  return [...quotientStages(key.terms, witness, matrix, quotient), { parts: parts.length, run }];
}

export function loadsOf({ bases }: LoadedKey, witness: Uint32Array): Loads {
  const load = (sum: SumName) => loadOf(bases[sum], witness);
  return { A: load("A"), B: load("B"), C: load("C"), H: bases.H.indexes.length };
}

/**
 * @param witness must be in shared memory if helpers are to join
 * @param threads the number of threads for which the MSMs are cut
 */
export function createWork(key: LoadedKey, witness: Uint32Array, loads: Loads, threads: number): Work {
  const { header, bases } = key;
  const parts = planMsms(bases, loads, threads);
  const shape = shapeOf(header.domain);
  const work = {
    key,
    witness,
    matrix: { ...shape, rows: sharedArray(Float64Array, shape.width * shape.height * ROW_DOUBLES) },
    quotient: sharedArray(Uint32Array, header.domain * WORDS),
    parts: parts.map((part) => ({ ...part, result: emptyBitSums(bases[part.sum], part) })),
    threads_max: usefulThreads(bases, loads),
  };
  return { ...work, progress: createProgress(stagesOf(work)) };
}

/** Blocks until all parts have finished. */
export function resultsOf({ parts, progress }: Work): PartialSum[] {
  if (!waitForParts(progress, progress.parts)) throw new Error("a helper has failed");
  return parts.map(({ sum, result }) => ({ sum, ...result }));
}

/** The calling thread runs every part that no helper claims, so the proof does not depend on any helper's arrival. */
export function computeSums(
  key: LoadedKey,
  witness: Uint32Array,
  help?: Help,
): { readonly sums: readonly PartialSum[]; readonly loads: Loads } {
  const loads = loadsOf(key, witness);
  const threads = Math.min(help?.cores() ?? 1, usefulThreads(key.bases, loads));
  const work = createWork(key, witness, loads, threads);
  const stages = stagesOf(work);
  // In a full pool the work is never offered, so no other thread sees its buffers or has to collect them.
  let unasked = work.threads_max > 1 ? help : undefined;
  do {
    if (unasked === undefined || unasked.cores() === 1) continue;
    unasked.offer(work);
    unasked = undefined;
  } while (runNextPart(stages, work.progress));
  return { sums: resultsOf(work), loads };
}
