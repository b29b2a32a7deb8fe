// Compares the batched point additions of the current kernel with noble.

import type { IField } from "@noble/curves/abstract/modular.js";
import type { WeierstrassPoint } from "@noble/curves/abstract/weierstrass.js";
import { bytesToNumberLE } from "@noble/curves/utils.js";
import { expect, test } from "vitest";
import { groupOf } from "../../../prover/common/buckets.ts";
import { CURVES, type Degree, pointWords } from "../../../prover/common/curve-parameters.ts";
import { bytesOf, limbsOf, range } from "../../../prover/common/limbs.ts";
import type { CurveName } from "../../../prover/files/binary-files.ts";
import { NOBLE } from "../../circuits/trapdoor-key.ts";
import { seeded } from "../../proofs/random.ts";

/** The limbs of a point's numbers, x first. */
type Limbs = readonly (readonly number[])[];
type Pair = readonly [first: Limbs, second: Limbs, sign: 1 | -1];
type Coordinate = bigint | { readonly c0: bigint; readonly c1: bigint };

export const numbersOf = (...coordinates: Coordinate[]): bigint[] =>
  coordinates.flatMap((value) => (typeof value === "bigint" ? value : [value.c0, value.c1]));

/** Returns the numbers of each sum, or undefined for the point at infinity. */
function sumsOf(curve: CurveName, degree: Degree, pairs: readonly Pair[]): (bigint[] | undefined)[] {
  const group = groupOf(curve, degree);
  const { words } = CURVES[curve].format;
  for (const [i, [first, second, sign]] of pairs.entries()) {
    const cell = group.cells + 2 * i * group.point_bytes;
    group.doubles.set([...first, ...second].flat(), cell / 8);
    [group.firsts[i], group.seconds[i], group.signs[i]] = [cell, cell + group.point_bytes, sign];
  }
  group.addPairs(pairs.length);
  return pairs.map((_, i) => {
    if (group.vanished[i] === 1) return undefined;
    const point = new Uint32Array(pointWords(curve, degree));
    group.write(group.firsts[i] ?? 0, point, 0);
    return range(2 * degree).map((n) => bytesToNumberLE(bytesOf(point, n * words, words)));
  });
}

function testGroup<T extends Coordinate>(
  curve: CurveName,
  degree: Degree,
  [base, field]: readonly [WeierstrassPoint<T>, IField<T>],
  coordinateOf: (numbers: readonly bigint[]) => T,
): void {
  const { Fp, Fr, format } = CURVES[curve];

  test(`sums in G${degree} agree for random, equal and opposite points`, () => {
    const random = seeded(degree);
    const points = range(6).map(() => base.multiplyUnsafe(random.bigBelow(Fr.ORDER)));
    const limbsIn = ({ x, y }: typeof base) =>
      numbersOf(x, y).map((value) => limbsOf(Fp.mul(value, format.R), format.limbs));
    const cases = points.flatMap((p) => points.flatMap((q) => [[p, q, 1] as const, [p, q, -1] as const]));
    const pairs = cases.map(([p, q, sign]): Pair => [limbsIn(p), limbsIn(q), sign]);
    const sums = cases.map(([p, q, sign]) => (sign > 0 ? p.add(q) : p.subtract(q)));
    expect(sumsOf(curve, degree, pairs)).toEqual(
      sums.map((sum) => (sum.is0() ? undefined : numbersOf(sum.x, sum.y))),
    );
  });

  // Points of the curve can't have extreme limbs in both coordinates. But the formulas for chords and
  // tangents don't depend on b, so they apply to any coordinates.
  test(`sums in G${degree} agree when every limb is at an extreme`, () => {
    const random = seeded(degree);
    const top = Number((2n * Fp.ORDER) >> BigInt(44 * (format.limbs - 1))) - 1;
    function extreme(less: number): number[] {
      const common = random.pick([1, -1, 0]);
      return range(format.limbs).map(
        (i) => (common || random.pick([1, -1])) * (i === format.limbs - 1 ? top : 2 ** 43 - less),
      );
    }
    const rInverse = Fp.inv(Fp.create(format.R));
    function pointOf(limbs: Limbs): readonly [T, T] {
      const values = limbs.map((each) => each.reduceRight((sum, limb) => (sum << 44n) + BigInt(limb), 0n));
      const numbers = values.map((value) => Fp.mul(value, rInverse));
      return [coordinateOf(numbers.slice(0, degree)), coordinateOf(numbers.slice(degree))];
    }
    const pairs = range(200).map((i): Pair => {
      const first = range(2 * degree).map(() => extreme(i % 2));
      return [first, i % 3 === 0 ? first : range(2 * degree).map(() => extreme(1 - (i % 2))), 1];
    });
    const expected = pairs.map(([first, second]) => {
      const [[x1, y1], [x2, y2]] = [pointOf(first), pointOf(second)];
      const slope =
        first === second
          ? field.div(field.mul(field.sqr(x1), 3n), field.add(y1, y1))
          : field.div(field.sub(y2, y1), field.sub(x2, x1));
      const x = field.sub(field.sqr(slope), field.add(x1, x2));
      return numbersOf(x, field.sub(field.mul(slope, field.sub(x1, x)), y1));
    });
    expect(sumsOf(curve, degree, pairs)).toEqual(expected);
  });
}

export function testAdditions(curve: CurveName): void {
  const { G1, G2, fields } = NOBLE[curve];
  testGroup(curve, 1, [G1.Point.BASE, fields.Fp], ([value = 0n]) => value);
  testGroup(curve, 2, [G2.Point.BASE, fields.Fp2], ([c0 = 0n, c1 = 0n]) => ({ c0, c1 }));
}
