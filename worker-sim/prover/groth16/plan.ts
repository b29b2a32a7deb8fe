// Cuts the four MSMs of a proof into parts for threads. All costs are counted in additions of points of G1.
//
// A cut between windows is nearly free, so a large MSM is cut that way even for one thread. Cores that become idle during the proof
// can then join it. A cut between points makes each slice reduce its own buckets, so it is made only for threads that are idle now.

import { additions, bestWidth, MSMS, type MsmName, type MsmSizes, windowsOf } from "./costs.ts";
import type { LoadedKey } from "./key.ts";
import { range } from "./limbs.ts";
import type { Bases, MsmPart } from "./msm.ts";

/** An addition in G2 takes as long as this many in G1. */
const G2_COST = 2.5;
/** With less work than this for each thread, waking the thread takes longer than the work. */
const THREAD_COST_MIN = 15_000;
/** With more parts the threads finish closer together, but each part has some fixed work. */
const PARTS_PER_THREAD = 3;
/** This is about a tenth of a second. A helper gives its core back only between parts. */
const PART_COST_MAX = 500_000;

export interface PlannedPart extends MsmPart {
  readonly msm: MsmName;
  readonly cost: number;
}

/** Estimates the cost of one of `slices` equal slices of an MSM's points. */
function sliceOf({ degree, indexes, precomputation }: Bases, size: number, slices: number) {
  const width = precomputation?.width ?? bestWidth(size / slices, false);
  const factor = degree === 2 ? G2_COST : 1;
  return {
    width,
    cost: factor * additions(size / slices, width, precomputation !== undefined),
    // Short scalars hardly count in `size`, but each needs an addition in the first window unless it is 0. About half are 0.
    short_cost: (factor * (indexes.length - size)) / 2 / slices,
  };
}

/** @param share the largest cost that a part should have, for the threads that are idle now */
function cut(msm: MsmName, bases: Bases, size: number, share: number): PlannedPart[] {
  const points = bases.indexes.length;
  const whole = sliceOf(bases, size, 1);
  const slices = Math.max(1, Math.ceil((whole.cost / windowsOf(whole.width) + whole.short_cost) / share));
  const { width, cost, short_cost } = sliceOf(bases, size, slices);
  const windows = windowsOf(width);
  // With precomputed points all windows share their buckets, so a cut between windows is not free.
  const cost_max = bases.precomputation === undefined ? Math.min(share, PART_COST_MAX) : share;
  const groups = Math.min(windows, Math.max(1, Math.ceil((cost + short_cost) / cost_max)));
  const span = (i: number, pieces: number, length: number) => ({
    first: Math.floor((i * length) / pieces),
    end: Math.floor(((i + 1) * length) / pieces),
  });
  return range(slices).flatMap((slice) =>
    range(groups).map((group) => ({
      msm,
      width,
      windows: span(group, groups, windows),
      points: span(slice, slices, points),
      is_sparse: size < points / 2,
      cost: cost / groups + (group === 0 ? short_cost : 0),
    })),
  );
}

function totalCost(bases: LoadedKey["bases"], msm_sizes: MsmSizes): number {
  const wholes = MSMS.map((msm) => sliceOf(bases[msm], msm_sizes[msm], 1));
  return wholes.reduce((total, { cost, short_cost }) => total + cost + short_cost, 0);
}

/** More threads than this would not make the proof faster. */
export function usefulThreads(bases: LoadedKey["bases"], msm_sizes: MsmSizes): number {
  return Math.ceil(totalCost(bases, msm_sizes) / THREAD_COST_MIN);
}

/** The most expensive part comes first, so that the cheap ones even out the end (Graham 1969). */
export function planMsms(bases: LoadedKey["bases"], msm_sizes: MsmSizes, threads: number): PlannedPart[] {
  const share = threads === 1 ? Infinity : totalCost(bases, msm_sizes) / (threads * PARTS_PER_THREAD);
  return MSMS.flatMap((msm) => cut(msm, bases[msm], msm_sizes[msm], share)).sort((a, b) => b.cost - a.cost);
}
