// Tests field.ts at the limits of its invariants, using BigInt as the reference.

import { bn254 } from "@noble/curves/bn254.js";
import { bytesToNumberLE, numberToBytesLE } from "@noble/curves/utils.js";
import { describe, expect, test } from "vitest";
import { Field, type Product, R, WEIGHT_MAX } from "../../../worker-sim/prover/common/field.ts";
import { instantiate } from "../../../worker-sim/prover/common/generator.ts";
import { isZero, laneAt, pack, range, unpack } from "../../../worker-sim/prover/common/limbs.ts";
import { DOMAIN_MAX } from "../../../worker-sim/prover/common/limits.ts";
import { selfTest } from "../../../worker-sim/prover/common/self-test.ts";
import { seeded } from "../../proofs/random.ts";

const LIMB_MAX = 2 ** 43;
const size = (value: bigint) => (value < 0n ? -value : value);
const valueOfLimbs = (limbs: readonly number[]) =>
  limbs.reduceRight((sum, limb) => (sum << 44n) + BigInt(limb), 0n);
const limbsIn = (doubles: Float64Array, vector: number, lane: number) =>
  range(6).map((i) => doubles[laneAt(vector, lane) + 4 * i] ?? Number.NaN);

/**
 * Sums of products to test. Each product lists its factors' weights (see field.ts) and an optional sign. A
 * single weight means a square.
 */
const SHAPES: [string, [weights: number[], sign?: -1][], subtrahends: number[]][] = [
  ["a heavy factor", [[[88, 1]]], []],
  ["two heavy factors", [[[11, 8]]], []],
  ["a square", [[[9]]], [44, 44]],
  ["two squares", [[[6]], [[6]]], []],
  ["a difference", [[[22, 2]], [[4, 11], -1]], [88]],
  ["the middle of the FFT", range(4).map(() => [[1 + Math.log2(DOMAIN_MAX / 4), 1]]), []],
];

describe.each([
  ["Fp", bn254.fields.Fp],
  ["Fr", bn254.fields.Fr],
])("arithmetic in %s", (_, { ORDER: p }) => {
  test.each(SHAPES)(
    "multiplication is correct and its result stays within bounds for %s",
    (_, terms, subtrahendWeights) => {
      const random = seeded(1);
      const field = new Field(p);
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
      expect(total).toBeLessThanOrEqual(WEIGHT_MAX);
      const out = field.reserve();
      field.generator.define("run", () => field.multiply(out, products, subtrahends));
      const { doubles, routine } = instantiate(field.compile());

      for (const round of range(100)) {
        for (const [address, weight] of weights) {
          // SIMD lane 0 holds the worst case for overflow. All limbs of a number have the maximum magnitude
          // and the same sign, so the partial products add up without canceling.
          const common = random.pick([1, -1]);
          for (const lane of range(4)) {
            for (const i of range(6)) {
              const largest =
                i === 5 ? Number((2n * BigInt(weight) * p) >> 220n) - weight : weight * LIMB_MAX;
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
          expect(((value(out) + taken) * R - sum) % p).toBe(0n);
          expect(Math.max(...limbsIn(doubles, out, lane).map(Math.abs))).toBeLessThanOrEqual(LIMB_MAX);
          expect(100n * size(value(out))).toBeLessThan((subtrahends.length === 0 ? 77n : 128n) * p);
        }
      }
    },
  );

  test("any 256-bit value reduces to its residue, and multiples of p reduce to all-zero limbs", () => {
    const random = seeded(2);
    const field = new Field(p);
    const a = field.reserve();
    field.generator.define("reduce", () => field.multiply(a, [[a, field.constant(R)]]));
    const { doubles, routine } = instantiate(field.compile());
    const edges = [
      ...range(6).map((i) => BigInt(i) * p),
      ...range(256).map((i) => 1n << BigInt(i)),
      (1n << 256n) - 2n,
    ];
    const values = [
      ...edges.flatMap((edge) => [size(edge - 1n), edge, edge + 1n]),
      ...range(200).map(() => random.bigBelow(1n << 256n)),
    ];
    for (const [i, value] of values.entries()) {
      const [at, words] = [laneAt(a, i % 4), new Uint32Array(8)];
      unpack(doubles, at, new Uint32Array(numberToBytesLE(value, 32).slice().buffer), 0);
      routine("reduce")();
      pack(words, 0, doubles, at, field.limbs);
      expect([bytesToNumberLE(new Uint8Array(words.buffer)), isZero(doubles, at)]).toEqual([
        value % p,
        value % p === 0n,
      ]);
    }
  });
});

test("this machine passes the self-test", () => {
  expect(selfTest()).toBeUndefined();
});
