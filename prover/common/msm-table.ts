// Stores the parts of a proof's MSMs, and their results, in one shared array.
//
// The main thread sends the work to each helper, and there are several parts per helper. With an object and a
// buffer for each part, those messages would take longer than the proof on a large machine.

import type { CurveName } from "../files/binary-files.ts";
import { groupOf } from "./buckets.ts";
import { type Degree, pointWords } from "./curve-parameters.ts";
import { sumOf, type Term } from "./mcl-calls.ts";
import { computeMsmPart, sharedArray } from "./msm.ts";
import { type Msm, planMsms } from "./plan.ts";
import type { Stage } from "./stages.ts";

/**
 * A row starts with the index of its MSM and the six numbers of its `MsmPart`. The result's exponent and
 * point follow, and only the thread that has claimed the part writes them.
 */
const [EXPONENT, POINT] = [7, 8];
const rowWords = (curve: CurveName): number => POINT + pointWords(curve, 2);

interface Operands<Name> extends Msm<Name> {
  readonly scalars: Uint32Array;
}

export interface MsmTable<Name> {
  readonly curve: CurveName;
  readonly operands: readonly Operands<Name>[];
  readonly rows: Uint32Array;
}

/** Splits MSMs among `threads` threads. Their scalars needn't be filled in until the stage starts. */
export function createTable<Name>(
  curve: CurveName,
  operands: readonly Operands<Name>[],
  threads: number,
): MsmTable<Name> {
  const parts = planMsms(operands, threads);
  const rows = sharedArray(Uint32Array, rowWords(curve) * parts.length);
  for (const [i, { msm, width, windows, points, is_sparse }] of parts.entries()) {
    const index = operands.findIndex((other) => other.msm === msm);
    const spans = [windows.first, windows.end, points.first, points.end];
    rows.set([index, width, ...spans, Number(is_sparse)], rowWords(curve) * i);
  }
  return { curve, operands, rows };
}

export function msmStage({ curve, operands, rows }: MsmTable<unknown>): Stage {
  // Compile the curve arithmetic before the work is offered, so that helpers can share it.
  groupOf(curve, 1);
  function run(index: number): void {
    const row = rows.subarray(rowWords(curve) * index, rowWords(curve) * (index + 1));
    const [which = -1, width = 0, low = 0, high = 0, first = 0, end = 0, sparse] = row;
    const msm = operands[which];
    if (msm === undefined) throw new Error(`the plan has no part ${index}`);
    const part = {
      width,
      windows: { first: low, end: high },
      points: { first, end },
      is_sparse: sparse === 1,
    };
    const { exponent, point } = computeMsmPart(msm.bases, msm.scalars, part);
    row[EXPONENT] = exponent;
    row.set(point, POINT);
  }
  return { parts: rows.length / rowWords(curve), run };
}

/** Adds up the named MSMs once their stage has finished. Returns the affine coordinates, as `sumOf` does. */
export function totalOf<Name>(
  { curve, operands, rows }: MsmTable<Name>,
  degree: Degree,
  ...names: Name[]
): Uint32Array {
  const isWanted = operands.map(({ msm }) => names.includes(msm));
  const terms: Term[] = [];
  for (let at = 0; at < rows.length; at += rowWords(curve)) {
    if (!isWanted[rows[at] ?? -1]) continue;
    const point = rows.subarray(at + POINT, at + POINT + pointWords(curve, degree));
    terms.push({ exponent: rows[at + EXPONENT] ?? 0, point });
  }
  return sumOf(curve, degree, terms);
}
