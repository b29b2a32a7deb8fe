// Tests field.ts at the limits that bounds.ts derives for each of the four fields, with noble's fields as the
// reference.

import { syncBuiltinESMExports } from "node:module";
import v8 from "node:v8";
import { bytesToNumberLE, numberToBytesLE } from "@noble/curves/utils.js";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { boundsOf } from "../../../prover/common/bounds.ts";
import { CURVE_NAMES, CURVES } from "../../../prover/common/curve-parameters.ts";
import { Field, type Product } from "../../../prover/common/field.ts";
import { instantiate } from "../../../prover/common/generator.ts";
import { FORMAT_256, isZero, laneAt, pack, range, SCALAR_FORMAT } from "../../../prover/common/limbs.ts";
import { selfTest } from "../../../prover/common/self-test.ts";
import { NOBLE } from "../../circuits/trapdoor-key.ts";
import { seeded } from "../../proofs/random.ts";
import { seedCount } from "../../support/seeds.ts";

const LIMB_MAX = 2 ** 43;
const size = (value: bigint) => (value < 0n ? -value : value);
const valueOfLimbs = (limbs: readonly number[]) =>
  limbs.reduceRight((sum, limb) => (sum << 44n) + BigInt(limb), 0n);

/**
 * A sum of products. Each product lists its factors' weights (see bounds.ts) and an optional sign. A single
 * weight means a square.
 */
type Shape = [name: string, products: [weights: number[], sign?: -1][], subtrahends: number[]];

/** Returns shapes whose weight is as close to `max` as possible. */
function shapesUpTo(max: number): Shape[] {
  const root = (share: number) => Math.floor(Math.sqrt(max / share));
  return [
    ["a heavy factor", [[[max, 1]]], []],
    ["two heavy factors", [[[max >> 3, 8]]], []],
    ["a square", [[[root(1)]]], [max >> 1, max >> 1]],
    ["two squares", [[[root(2)]], [[root(2)]]], []],
    ["a difference", [[[max >> 2, 2]], [[4, max >> 3], -1]], [max]],
    ["four products", range(4).map(() => [[max >> 2, 1]]), []],
  ];
}

const FIELDS = CURVE_NAMES.flatMap((curve) => [
  { name: `the base field of ${curve}`, noble: NOBLE[curve].fields.Fp, format: CURVES[curve].format },
  { name: `the scalar field of ${curve}`, noble: NOBLE[curve].fields.Fr, format: SCALAR_FORMAT },
]);

test("the bounds are those that bounds.ts lists", () => {
  expect(FIELDS.map(({ noble, format }) => boundsOf(noble.ORDER, format))).toEqual([
    { exact: 101, packable: 101, file: 3 },
    { exact: 101, packable: 101, file: 3 },
    { exact: 62, packable: 62, file: 5 },
    { exact: 101, packable: 70, file: 2 },
  ]);
});

test("a field rejects too few limbs, and weights beyond its bounds", () => {
  const { Fp, Fr } = CURVES.bls12381;
  expect(() => new Field(Fp.ORDER, FORMAT_256)).toThrow("6 limbs don't suit");
  const field = new Field(Fr.ORDER, SCALAR_FORMAT);
  field.assertExact(88);
  expect(() => field.assertPackable(88)).toThrow("weight 88 isn't packable");
  expect(() => field.assertExact(102)).toThrow("weight 102 isn't exact");
});

describe.each(FIELDS)("arithmetic in $name", ({ noble, format }) => {
  const p = noble.ORDER;
  const { limbs, R } = format;
  const [bounds, rInverse] = [boundsOf(p, format), noble.inv(noble.create(R))];
  const limbsIn = (doubles: Float64Array, vector: number, lane: number) =>
    range(limbs).map((i) => doubles[laneAt(vector, lane) + 4 * i] ?? Number.NaN);

  test.each([...new Set([bounds.exact, bounds.packable])].flatMap(shapesUpTo))(
    "multiplication is correct and its result stays within bounds for %s",
    // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: The nested loops mirror the layout of the data: operands, lanes and limbs.
    (_, terms, subtrahendWeights) => {
      const random = seeded(1);
      const field = new Field(p, format);
      const weights = new Map<number, number>();
      const vector = (weight: number) => {
        const address = field.reserve();
        weights.set(address, weight);
        return address;
      };
      const products = terms.map(([factors, sign]) => {
        const [a = 0, b = a] = factors.map(vector);
        return (sign ? [a, b, sign] : [a, b]) satisfies Product as [number, number, -1?];
      });
      const subtrahends = subtrahendWeights.map(vector);
      const total = products.reduce((sum, [a, b]) => sum + (weights.get(a) ?? 0) * (weights.get(b) ?? 0), 0);
      expect(total).toBeLessThanOrEqual(bounds.exact);
      const isPackable = subtrahends.length === 0 && total <= bounds.packable;
      const out = field.reserve();
      field.generator.define("run", () => field.multiply(out, products, subtrahends));
      const { doubles, routine } = instantiate(field.compile());

      for (const round of range(seedCount(100))) {
        for (const [address, weight] of weights) {
          // SIMD lane 0 holds the worst case for overflow. All limbs of a number have the maximum magnitude
          // and the same sign, so the partial products add up without canceling.
          const common = random.pick([1, -1]);
          for (const lane of range(4)) {
            for (const i of range(limbs)) {
              const largest =
                i === limbs - 1
                  ? Number((2n * BigInt(weight) * p) >> BigInt(44 * (limbs - 1))) - weight
                  : weight * LIMB_MAX;
              const sign = lane < 2 ? common : random.pick([1, -1]);
              const less =
                lane === 0
                  ? round % 2
                  : lane < 3
                    ? random.below(2 ** 20)
                    : Number(random.bigBelow(BigInt(largest)));
              doubles[laneAt(address, lane) + 4 * i] = sign * (largest - less);
            }
          }
        }
        routine("run")();
        for (const lane of range(4)) {
          const value = (address: number) => valueOfLimbs(limbsIn(doubles, address, lane));
          const sum = products.reduce(
            (all, [a, b, sign = 1]) => all + BigInt(sign) * value(a) * value(b),
            0n,
          );
          const taken = subtrahends.reduce((all, address) => all + value(address), 0n);
          expect(noble.create(value(out))).toBe(noble.create(sum * rInverse - taken));
          expect(Math.max(...limbsIn(doubles, out, lane).map(Math.abs))).toBeLessThanOrEqual(LIMB_MAX);
          expect(size(value(out))).toBeLessThan(isPackable ? p : 2n * p);
        }
      }
    },
  );

  test("any number from a file reduces to its residue, and multiples of p reduce to all-zero limbs", () => {
    const random = seeded(2);
    const field = new Field(p, format);
    const a = field.reserve();
    field.generator.define("reduce", () => field.multiply(a, [[a, field.constant(R)]]));
    const { doubles, routine } = instantiate(field.compile());
    const bits = 32 * format.words;
    const end = 1n << BigInt(bits);
    const edges = [
      ...range(Number(end / p) + 1).map((i) => BigInt(i) * p),
      ...range(bits).map((i) => 1n << BigInt(i)),
      end - 2n,
    ];
    const values = [
      ...edges.flatMap((edge) => [size(edge - 1n), edge, edge + 1n]),
      ...range(200).map(() => random.bigBelow(end)),
    ];
    for (const [i, value] of values.entries()) {
      const [at, words] = [laneAt(a, i % 4), new Uint32Array(format.words + 1)];
      format.unpack(doubles, at, new Uint32Array(numberToBytesLE(value, bits / 8).slice().buffer), 0);
      routine("reduce")();
      // `pack` must leave the next number alone.
      words[format.words] = 1;
      pack(words, 0, doubles, at, field.limbs);
      expect([bytesToNumberLE(new Uint8Array(words.buffer)), isZero(doubles, at, limbs)]).toEqual([
        end + (value % p),
        value % p === 0n,
      ]);
    }
  });
});

test("this machine passes the self-test, which leaves V8's flags alone", () => {
  // Switching compilers crashes the process if another thread is compiling WebAssembly at that moment.
  const setFlags = vi.spyOn(v8, "setFlagsFromString");
  syncBuiltinESMExports();
  onTestFinished(() => {
    setFlags.mockRestore();
    syncBuiltinESMExports();
  });
  expect([selfTest(), setFlags.mock.calls]).toEqual([undefined, []]);
});
