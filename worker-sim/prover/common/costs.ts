// Estimates the cost of multi-scalar multiplications (MSMs), measured in point additions. This file doesn't
// load the arithmetic code, so the pool's main thread can use it.

import { LIMBS, range } from "./limbs.ts";

/**
 * One MSM of a proof: the name of its points in the key, and its effective size in full-length scalars. That
 * is the total bit length of its scalars, divided by BITS. It can be far below the number of points, because
 * in many circuits most scalars are 0 or 1.
 */
export type MsmSize = readonly [bases: string, size: number];

/** Scalars are below 2^254, and Booth's recoding needs one more bit, which is 0. */
export const BITS = 255;
/** The cost of a G2 addition, relative to a G1 addition. */
export const G2_COST = 2.5;
/**
 * The size limit for precomputed points. Larger tables save little, because their buckets no longer fit in
 * the CPU cache.
 */
export const PRECOMPUTATION_BYTES_MAX = 300e6;
const WIDTHS = range(14).map((i) => i + 4);

export const windowsOf = (width: number): number => Math.ceil(BITS / width);

/**
 * Estimates the point additions of a Pippenger MSM of `size` points, with windows of `width` bits. Each
 * window takes one addition for each point. Each of the 2^(width − 1) buckets takes about 1.5 more: two in
 * the bucket reduction, less a saving because its first point is only copied. With precomputed points, all
 * windows share one set of buckets.
 */
export function additions(size: number, width: number, isPrecomputed: boolean): number {
  return windowsOf(width) * size + (isPrecomputed ? 1 : windowsOf(width)) * 0.75 * 2 ** width;
}

export function bestWidth(size: number, isPrecomputed: boolean): number {
  const cost = (width: number) => additions(size, width, isPrecomputed);
  return WIDTHS.reduce((best, width) => (cost(width) < cost(best) ? width : best));
}

/**
 * Estimates the cost of an MSM for a frequently used key, assuming that its points are precomputed if they
 * fit the size limit. `size` doesn't account for very small scalars. Each of those costs one addition unless
 * it is 0, and we assume that half of them are 0.
 */
export function cheapestAdditions(size: number, points: number, degree = 1): number {
  const bytes = windowsOf(bestWidth(size, true)) * points * 2 * degree * LIMBS * 8;
  const isPrecomputed = bytes <= PRECOMPUTATION_BYTES_MAX;
  return additions(size, bestWidth(size, isPrecomputed), isPrecomputed) + Math.max(0, points - size) / 2;
}

/**
 * The cost of precomputing the multiples of an MSM's points for all windows: one doubling for each point and
 * each bit of a scalar.
 */
export const precomputationAdditions = (points: number): number => BITS * points;
