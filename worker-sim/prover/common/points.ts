// Combines the partial results of an MSM into a single mcl point.

import type { Fp, G1, G2 } from "mcl-wasm";
import { isBlank, WORDS } from "./limbs.ts";
import mcl from "./mcl.ts";
import type { BitSums } from "./msm.ts";

const NUMBER_BYTES = 4 * WORDS;

export function elementOf(value: Uint8Array | string): Fp {
  const element = new mcl.Fp();
  if (typeof value === "string") element.setStr(value);
  else element.setLittleEndianMod(value);
  return element;
}

const one = (): Fp => elementOf("1");

export function g1([x = one(), y = one()]: readonly Fp[]): G1 {
  const point = new mcl.G1();
  point.setX(x);
  point.setY(y);
  point.setZ(one());
  return point;
}

export function g2([x0 = one(), x1 = one(), y0 = one(), y1 = one()]: readonly Fp[]): G2 {
  const pair = (c0: Fp, c1: Fp) => {
    const element = new mcl.Fp2();
    element.set_a(c0);
    element.set_b(c1);
    return element;
  };
  const point = new mcl.G2();
  point.setX(pair(x0, x1));
  point.setY(pair(y0, y1));
  point.setZ(pair(one(), new mcl.Fp()));
  return point;
}

/**
 * Sums an MSM's partial results. Each is a list of points with `length` coordinates, where point i has the
 * weight 2^(first_bit + i). The points are grouped by that exponent, and combined by double-and-add.
 */
function total<Point extends G1 | G2>(
  results: readonly BitSums[],
  length: number,
  infinity: Point,
  pointOf: (coordinates: readonly Fp[]) => Point,
): Point {
  const byExponent: Point[][] = [];
  for (const { first_bit, words } of results) {
    const coordinate = (n: number) => elementOf(new Uint8Array(words.buffer, n * NUMBER_BYTES, NUMBER_BYTES));
    for (let i = 0; i * length * WORDS < words.length; i++) {
      if (isBlank(words, i * length * WORDS, length * WORDS)) continue;
      const points = byExponent[first_bit + i] ?? [];
      points.push(pointOf(Array.from({ length }, (_, n) => coordinate(i * length + n))));
      byExponent[first_bit + i] = points;
    }
  }
  let result = infinity;
  for (const points of byExponent.toReversed())
    result = (points ?? []).reduce((sum, point) => mcl.add(sum, point), mcl.dbl(result));
  return result;
}

export const totalInG1 = (results: readonly BitSums[]): G1 => total(results, 2, new mcl.G1(), g1);
export const totalInG2 = (results: readonly BitSums[]): G2 => total(results, 4, new mcl.G2(), g2);

/**
 * Converts a point to snarkjs's JSON format. mcl prints a finite point as "1 x y" in affine coordinates, and
 * the point at infinity as "0".
 */
export function jsonOfG1(point: G1): readonly string[] {
  const [z = "0", x = "0", y = "1"] = point.getStr().split(" ");
  return [x, y, z];
}
