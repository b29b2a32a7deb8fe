// The four sums of a Groth16 proof (Groth 2016, section 3.2, with r = s = 0), on one thread or on several.
//
// The sums are cut into parts of a few windows, and each thread takes the next part that is left. So a helper that starts late, or
// gets no core, delays nothing but its own part. The results give the witness away: only blinding.ts may read them.

import { additions, bestWidth, type Loads, SUMS, type SumName, windowsOf } from "./costs.ts";
import type { LoadedKey } from "./key.ts";
import { range, WORDS } from "./limbs.ts";
import { computeQuotient } from "./quotient.ts";
import { loadOf, sharedArray, sumWindows, type Terms, type Windows } from "./sums.ts";

/** An addition in G2 takes as long as so many in G1. */
const G2_COST = 2.5;
/** With less work than so many additions for each thread, the messages take longer than the work. */
const ADDITIONS_PER_THREAD_MIN = 15_000;
/** More parts end more evenly, but each has some fixed work. */
const PARTS_PER_THREAD = 3;
/** The entries of `Work.progress`. */
const [NEXT_PART, HAS_QUOTIENT] = [0, 1];

interface Part extends Windows {
  readonly sum: SumName;
}

/** All arrays are shared between threads. */
export interface Work {
  readonly bases: LoadedKey["bases"];
  readonly witness: Uint32Array;
  readonly quotient: Uint32Array;
  readonly parts: readonly Part[];
  readonly progress: Int32Array;
}

export interface PartialSum extends Terms {
  readonly sum: SumName;
}

/** Starts `count` helpers on the work. The function that it returns waits for so many results of theirs. */
export type Help = (work: Work, count: number) => (results: number) => Promise<readonly PartialSum[]>;

function plan(bases: LoadedKey["bases"], loads: Loads, cores: number): { parts: Part[]; threads: number } {
  const sums = SUMS.map((sum) => {
    const { table, degree } = bases[sum];
    const width = table?.width ?? bestWidth(loads[sum], false);
    return {
      sum,
      width,
      cost: additions(loads[sum], width, table !== undefined) * (degree === 2 ? G2_COST : 1),
    };
  });
  const total = sums.reduce((all, { cost }) => all + cost, 0);
  const threads = Math.min(cores, Math.ceil(total / ADDITIONS_PER_THREAD_MIN));
  const parts = sums.flatMap(({ sum, width, cost }) => {
    const windows = windowsOf(width);
    const count =
      threads === 1 ? 1 : Math.min(windows, Math.ceil((cost / total) * threads * PARTS_PER_THREAD));
    const border = (i: number) => Math.round((i * windows) / count);
    return range(count).map((i) => ({ sum, width, first: border(i), end: border(i + 1) }));
  });
  return { parts, threads };
}

/** Sums parts until none is left. */
export function* takeParts({ bases, witness, quotient, parts, progress }: Work): Generator<PartialSum> {
  for (;;) {
    const part = parts[Atomics.add(progress, NEXT_PART, 1)];
    if (part === undefined) return;
    const { sum } = part;
    if (sum === "H") Atomics.wait(progress, HAS_QUOTIENT, 0);
    yield { sum, ...sumWindows(bases[sum], sum === "H" ? quotient : witness, part) };
  }
}

export async function computeSums(
  { header, terms, bases }: LoadedKey,
  witness: Uint32Array,
  cores: number,
  help: Help,
): Promise<{ readonly sums: readonly PartialSum[]; readonly loads: Loads }> {
  const load = (sum: SumName) => loadOf(bases[sum], witness);
  const loads = { A: load("A"), B: load("B"), C: load("C"), H: bases.H.indexes.length };
  const { parts, threads } = plan(bases, loads, cores);
  const [quotient, progress] = [sharedArray(Uint32Array, header.domain * WORDS), sharedArray(Int32Array, 2)];
  const work = { bases, witness, quotient, parts, progress };
  const collect = help(work, threads - 1);
  try {
    computeQuotient(terms, witness, quotient);
  } finally {
    Atomics.store(progress, HAS_QUOTIENT, 1);
    Atomics.notify(progress, HAS_QUOTIENT);
  }
  const own = [...takeParts(work)];
  return { sums: [...own, ...(await collect(parts.length - own.length))], loads };
}
