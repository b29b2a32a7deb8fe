// Estimates the cost of multi-scalar multiplications (MSMs), measured in point additions. This file doesn't
// load the arithmetic code, so the pool's main thread can use it.

import type { CurveName } from "../files/binary-files.ts";
import { CURVES, type Degree, pointDoubles } from "./curve-parameters.ts";
import { range } from "./limbs.ts";

/**
 * One MSM of a proof: the name of its points in the key, and its effective size in full-length scalars. That
 * is the total bit length of its scalars, divided by the curve's `bits`. It can be far below the number of
 * points, because in many circuits most scalars are 0 or 1.
 */
export type MsmSize = readonly [bases: string, size: number];

/** The cost of a G2 addition, relative to a G1 addition. */
export const G2_COST = 2.5;
/**
 * The size limit for precomputed points. Larger tables save little, because their buckets no longer fit in
 * the CPU cache.
 */
export const PRECOMPUTATION_BYTES_MAX = 300e6;
const WIDTHS = range(14).map((i) => i + 4);

export const windowsOf = (curve: CurveName, width: number): number => Math.ceil(CURVES[curve].bits / width);

/**
 * Estimates the point additions of a Pippenger MSM of `size` points, with windows of `width` bits. Each
 * window takes one addition for each point. Each of the 2^(width − 1) buckets takes about 1.5 more: two in
 * the bucket reduction, less a saving because its first point is only copied. With precomputed points, all
 * windows share one set of buckets.
 */
export function additions(curve: CurveName, size: number, width: number, isPrecomputed: boolean): number {
  return windowsOf(curve, width) * size + (isPrecomputed ? 1 : windowsOf(curve, width)) * 0.75 * 2 ** width;
}

export function bestWidth(curve: CurveName, size: number, isPrecomputed: boolean): number {
  const cost = (width: number) => additions(curve, size, width, isPrecomputed);
  return WIDTHS.reduce((best, width) => (cost(width) < cost(best) ? width : best));
}

/**
 * Estimates the cost of an MSM for a frequently used key, assuming that its points are precomputed if they
 * fit the size limit. `size` doesn't account for very small scalars. Each of those costs one addition unless
 * it is 0, and we assume that half of them are 0.
 */
export function cheapestAdditions(
  curve: CurveName,
  size: number,
  points: number,
  degree: Degree = 1,
): number {
  const bytes = windowsOf(curve, bestWidth(curve, size, true)) * points * 8 * pointDoubles(curve, degree);
  const isPrecomputed = bytes <= PRECOMPUTATION_BYTES_MAX;
  return (
    additions(curve, size, bestWidth(curve, size, isPrecomputed), isPrecomputed) +
    Math.max(0, points - size) / 2
  );
}

/**
 * The cost of precomputing the multiples of an MSM's points for all windows: one doubling for each point and
 * each bit of a scalar.
 */
export const precomputationAdditions = (curve: CurveName, points: number): number =>
  CURVES[curve].bits * points;
