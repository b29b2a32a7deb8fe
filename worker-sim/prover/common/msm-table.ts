// Stores the parts of a proof's MSMs, and their results, in one shared array.
//
// The main thread sends the work to each helper, and there are several parts per helper. With an object and a
// buffer for each part, those messages would take longer than the proof on a large machine.

import { groupOf } from "./buckets.ts";
import { WORDS } from "./limbs.ts";
import { sumOf, type Term } from "./mcl-calls.ts";
import { type Bases, computeMsmPart, sharedArray } from "./msm.ts";
import { type Msm, planMsms } from "./plan.ts";
import type { Stage } from "./stages.ts";

/**
 * A row starts with the index of its MSM and the six numbers of its `MsmPart`. The result's exponent and
 * point follow, and only the thread that has claimed the part writes them.
 */
const [EXPONENT, POINT] = [7, 8];
const ROW_WORDS = POINT + 4 * WORDS;

interface Operands<Name> extends Msm<Name> {
  readonly scalars: Uint32Array;
}

export interface MsmTable<Name> {
  readonly operands: readonly Operands<Name>[];
  readonly rows: Uint32Array;
}

/** Splits MSMs among `threads` threads. Their scalars needn't be filled in until the stage starts. */
export function createTable<Name>(operands: readonly Operands<Name>[], threads: number): MsmTable<Name> {
  const parts = planMsms(operands, threads);
  const rows = sharedArray(Uint32Array, ROW_WORDS * parts.length);
  for (const [i, { msm, width, windows, points, is_sparse }] of parts.entries()) {
    const index = operands.findIndex((other) => other.msm === msm);
    const spans = [windows.first, windows.end, points.first, points.end];
    rows.set([index, width, ...spans, Number(is_sparse)], ROW_WORDS * i);
  }
  return { operands, rows };
}

export function msmStage({ operands, rows }: MsmTable<unknown>): Stage {
  // Compile the curve arithmetic before the work is offered, so that helpers can share it.
  groupOf(1);
  function run(index: number): void {
    const row = rows.subarray(ROW_WORDS * index, ROW_WORDS * (index + 1));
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
  return { parts: rows.length / ROW_WORDS, run };
}

/** Adds up the named MSMs once their stage has finished. Returns the affine coordinates, as `sumOf` does. */
export function totalOf<Name>(
  { operands, rows }: MsmTable<Name>,
  degree: Bases["degree"],
  ...names: Name[]
): Uint32Array {
  const isWanted = operands.map(({ msm }) => names.includes(msm));
  const terms: Term[] = [];
  for (let at = 0; at < rows.length; at += ROW_WORDS) {
    if (!isWanted[rows[at] ?? -1]) continue;
    const point = rows.subarray(at + POINT, at + POINT + 2 * degree * WORDS);
    terms.push({ exponent: rows[at + EXPONENT] ?? 0, point });
  }
  return sumOf(degree, terms);
}
