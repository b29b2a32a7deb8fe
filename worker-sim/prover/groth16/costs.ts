// Names the four multi-scalar multiplications (MSMs) of a proof, and estimates their cost in additions of points.
// This file loads no arithmetic, so the pool's main thread can use it.

import { range } from "./limbs.ts";

/** The names are those of the key's sections. B is in G2. H has the quotient as its scalars, and the others have the witness. */
export const MSMS = ["B", "A", "C", "H"] as const;
export type MsmName = (typeof MSMS)[number];

/** The effective size of each MSM: the total bit length of its scalars, divided by BITS. In many circuits most scalars are 0 or 1. */
export type MsmSizes = Readonly<Record<MsmName, number>>;

/** Scalars are below 2^254, and Booth's recoding needs one more bit, which is 0. */
export const BITS = 255;
const WIDTHS = range(14).map((i) => i + 4);

export const windowsOf = (width: number): number => Math.ceil(BITS / width);

/**
 * Estimates the additions of an MSM. Each window takes one for each point. A set of 2^(width − 1) buckets takes about 1.5 more for each
 * bucket: its reduction takes two, but the first point of a bucket needs no addition.
 */
export function additions(size: number, width: number, is_precomputed: boolean): number {
  return windowsOf(width) * size + (is_precomputed ? 1 : windowsOf(width)) * 0.75 * 2 ** width;
}

export function bestWidth(size: number, is_precomputed: boolean): number {
  const cost = (width: number) => additions(size, width, is_precomputed);
  return WIDTHS.reduce((best, width) => (cost(width) < cost(best) ? width : best));
}

/** A precomputation doubles each point once for each bit. */
export const precomputationAdditions = (points: number): number => BITS * points;
