// The four sums of a proof, and how much work each is. The pool's main thread plans with these, and loads no arithmetic.

import { range } from "./limbs.ts";

/** B comes first, because its parts take longest. H comes last, because it waits for the quotient. */
export const SUMS = ["B", "A", "C", "H"] as const;
export type SumName = (typeof SUMS)[number];

/** For each sum, the number of scalars of full length that would make as much work. Many circuits have mostly bits. */
export type Loads = Readonly<Record<SumName, number>>;

/** Scalars are below 2^254, and the last digit needs a 0 above them. */
export const BITS = 255;
const WIDTHS = range(14).map((i) => i + 4);

export const windowsOf = (width: number): number => Math.ceil(BITS / width);

/** Estimates the additions of a sum. The sums of the buckets take about two for each, less the one that the first point saved. */
export function additions(load: number, width: number, has_table: boolean): number {
  return windowsOf(width) * load + (has_table ? 1 : windowsOf(width)) * 0.75 * 2 ** width;
}

export function bestWidth(load: number, has_table: boolean): number {
  const cost = (width: number) => additions(load, width, has_table);
  return WIDTHS.reduce((best, width) => (cost(width) < cost(best) ? width : best));
}

export const tableAdditions = (points: number): number => BITS * points;
