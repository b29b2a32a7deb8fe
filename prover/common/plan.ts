// Splits MSMs into parts that threads can run in parallel. All costs are measured in G1 additions on BN254.
//
// Splitting an MSM by its Pippenger windows is nearly free, so we do that to a large MSM even for a single
// thread. Cores that become idle during the proof can then join in. Splitting by points costs an extra bucket
// reduction per slice, so we do that only for threads that are already idle.

import { additions, bestWidth, G2_COST, windowsOf } from "./costs.ts";
import { CURVES } from "./curve-parameters.ts";
import { range } from "./limbs.ts";
import type { Bases, MsmPart } from "./msm.ts";

/**
 * The minimum work, in G1 additions, that justifies another thread. Below this, waking the thread takes
 * longer than the work itself.
 */
const THREAD_COST_MIN = 15_000;
/**
 * How much another thread must shorten a proof, in G1 additions (about half a millisecond). Every thread adds
 * messages, bucket reductions and a garbage collection, which cancel out a smaller gain.
 */
const THREAD_GAIN_MIN = 2_500;
/**
 * The MSMs are split into about this many units of work for each thread. More units balance the load better,
 * but each has a fixed overhead.
 */
const PARTS_PER_THREAD = 3;
/**
 * The target maximum for a unit of work, in G1 additions (about 0.1 s). A helper thread can give up its core
 * only between units.
 */
const PART_COST_MAX = 500_000;

export interface Msm<Name> {
  readonly msm: Name;
  readonly bases: Bases;
  /** The effective size, as `MsmSize` defines it. */
  readonly size: number;
}

export interface PlannedPart<Name> extends MsmPart {
  readonly msm: Name;
  readonly cost: number;
}

/** Estimates the cost of one of `slices` equal slices of an MSM's points. */
function sliceOf({ curve, degree, indexes, precomputation }: Bases, size: number, slices: number) {
  const width = precomputation?.width ?? bestWidth(curve, size / slices, false);
  const factor = CURVES[curve].additionTime * (degree === 2 ? G2_COST : 1);
  return {
    width,
    cost: factor * additions(curve, size / slices, width, precomputation !== undefined),
    // `size` counts scalars by their bit length, so it nearly ignores small ones such as 0 and 1. Each of
    // these still needs one addition in the first window unless it is 0, and the estimate assumes that half
    // are 0.
    short_cost: (factor * (indexes.length - size)) / 2 / slices,
  };
}

/**
 * Splits one MSM into parts for threads, by ranges of windows, and also by ranges of points if a single
 * window would cost more than `share`.
 * @param share the largest cost, in G1 additions, that a part should have so that all idle threads get work
 */
function splitMsm<Name>({ msm, bases, size }: Msm<Name>, share: number): PlannedPart<Name>[] {
  const points = bases.indexes.length;
  const unsplit = sliceOf(bases, size, 1);
  const slices = Math.max(
    1,
    Math.ceil((unsplit.cost / windowsOf(bases.curve, unsplit.width) + unsplit.short_cost) / share),
  );
  const { width, cost, short_cost } = sliceOf(bases, size, slices);
  const windows = windowsOf(bases.curve, width);
  // With precomputed points, all windows share one set of buckets, and each further part repeats the bucket
  // reduction. So such an MSM is split only for idle threads, and PART_COST_MAX does not apply.
  const costMax = bases.precomputation === undefined ? Math.min(share, PART_COST_MAX) : share;
  const groups = Math.min(windows, Math.max(1, Math.ceil((cost + short_cost) / costMax)));
  const span = (i: number, pieces: number, length: number) => ({
    first: Math.floor((i * length) / pieces),
    end: Math.floor(((i + 1) * length) / pieces),
  });
  const lengthOf = ({ first, end }: MsmPart["windows"]) => end - first;
  return range(slices).flatMap((slice) =>
    range(groups).map((group) => ({
      msm,
      width,
      windows: span(group, groups, windows),
      points: span(slice, slices, points),
      is_sparse: size < points / 2,
      cost: (cost * lengthOf(span(group, groups, windows))) / windows + (group === 0 ? short_cost : 0),
    })),
  );
}

function totalCost(msms: readonly Msm<unknown>[]): number {
  const estimates = msms.map(({ bases, size }) => sliceOf(bases, size, 1));
  return estimates.reduce((total, { cost, short_cost }) => total + cost + short_cost, 0);
}

/**
 * Returns the number of threads that make the MSMs faster. The nth thread shortens them by about 1/n² of
 * their total cost.
 */
export function usefulThreads(msms: readonly Msm<unknown>[]): number {
  const cost = totalCost(msms);
  return Math.ceil(Math.min(cost / THREAD_COST_MIN, Math.sqrt(cost / THREAD_GAIN_MIN)));
}

/**
 * Splits all MSMs into parts for threads. The most expensive part comes first, so that the threads finish
 * close together (Graham 1969).
 */
export function planMsms<Name>(msms: readonly Msm<Name>[], threads: number): PlannedPart<Name>[] {
  const share = threads === 1 ? Infinity : totalCost(msms) / (threads * PARTS_PER_THREAD);
  return msms.flatMap((msm) => splitMsm(msm, share)).sort((a, b) => b.cost - a.cost);
}
