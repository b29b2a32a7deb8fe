// Checks that a key's derived points (see derivation.ts) produce the same unblinded proofs as its original
// points. This holds for any points, any constraints and any witness whose signal 0 is 1, so we can use
// synthetic keys assembled from a real key's points. Their proofs don't verify, but switches.test.ts tests
// with a real key.

import type { WeierstrassPoint } from "@noble/curves/abstract/weierstrass.js";
import { bytesToNumberLE, numberToBytesLE } from "@noble/curves/utils.js";
import { afterAll, describe, expect, test } from "vitest";
import { groupOf } from "../../../prover/common/buckets.ts";
import { CURVE_NAMES, CURVES, pointDoubles } from "../../../prover/common/curve-parameters.ts";
import { bytesOf, range, SCALAR_WORDS } from "../../../prover/common/limbs.ts";
import { type Bases, sharedArray } from "../../../prover/common/msm.ts";
import { PointList } from "../../../prover/common/point-list.ts";
import { scale } from "../../../prover/common/point-scaling.ts";
import { type CurveName, readProvingKey } from "../../../prover/files/binary-files.ts";
import { derive } from "../../../prover/groth16/derivation.ts";
import { type Groth16Key, loadKey } from "../../../prover/groth16/key.ts";
import { computeMsms } from "../../../prover/groth16/proof.ts";
import { countRows } from "../../../prover/groth16/rows.ts";
import { COEFFICIENT, groupByChunk, TERM_WORDS } from "../../../prover/groth16/terms.ts";
import { type CircuitName, circuitFiles } from "../../circuits/index.ts";
import { NOBLE } from "../../circuits/trapdoor-key.ts";
import { type Random, seeded } from "../../proofs/random.ts";
import { type Element, WITNESSES } from "./agreement.ts";
import { closeHelpers, unblindedProof, withPrecomputations } from "./on-threads.ts";

afterAll(closeHelpers);

async function realKey(name: CircuitName, curve: CurveName): Promise<Groth16Key> {
  const { zkey } = circuitFiles(name, { protocol: "groth16", curve });
  return loadKey(zkey, await readProvingKey(zkey));
}

const REAL = { bn128: await realKey("bits", "bn128"), bls12381: await realKey("shapes", "bls12381") };
const SIGNALS = 24;

type Term = readonly [side: number, signal: number, coefficient: bigint];
type Row = (random: Random) => readonly Term[];

const signal = (random: Random) => 1 + random.below(SIGNALS - 1);
const coefficient = (random: Random) =>
  random.pick([1n, -1n, 2n, -3n, 1n << 200n, random.bigBelow(1n << 256n)]);
const sum = (random: Random, side: number, count: number): Term[] =>
  range(count).map(() => [side, random.pick([0, signal(random), signal(random)]), coefficient(random)]);

const ROWS = {
  "checks of bits": (random) => {
    const bit = signal(random);
    return [
      [0, 0, -1n],
      [0, bit, 1n],
      [1, bit, 1n],
    ];
  },
  "plain products": (random) => [
    [0, signal(random), -1n],
    [1, signal(random), 1n],
  ],
  "constants and missing sides": (random) => [
    ...sum(random, 0, random.below(4)),
    ...sum(random, 1, random.below(3)),
  ],
  "long sums of one signal": (random) => [
    ...range(100).flatMap((): Term[] => [
      [0, 0, coefficient(random)],
      [0, 7, coefficient(random)],
    ]),
    [1, 7, coefficient(random)],
  ],
} satisfies Record<string, Row>;

/**
 * Patterns for filling section H. Each maps i to the index and sign of a point in the real key, or to [] for
 * the point at infinity. Indexes wrap around.
 */
const POINTS = {
  distinct: (i: number) => [i, 1],
  equal: () => [0, 1],
  opposite: (i: number) => [i >> 2, i % 2 === 0 ? 1 : -1],
  "mostly infinite": (i: number) => (i % 5 === 1 ? [i, 1] : []),
};

/** Assigns a section's first points to the private signals, which start at index 2. */
function firstOf({ curve, degree, points, indexes }: Bases): Bases {
  const count = Math.min(indexes.length, SIGNALS - 2);
  const own = sharedArray(Uint32Array, count);
  own.set(range(count).map((i) => i + 2));
  return { curve, degree, points: points.subarray(0, count * pointDoubles(curve, degree)), indexes: own };
}

function keyOf(
  curve: CurveName,
  random: Random,
  domain: number,
  used: number,
  row: Row,
  pointOf = POINTS.distinct,
): Groth16Key {
  const [real, { Fr }] = [REAL[curve], CURVES[curve]];
  const list = range(used).flatMap((j) => row(random).map((term) => [j, ...term] as const));
  const buffer = new SharedArrayBuffer(4 * list.length * TERM_WORDS);
  const terms = new Uint32Array(buffer);
  for (const [i, [j, side, index, value]] of list.entries()) {
    terms.set([side, j, index], i * TERM_WORDS);
    bytesOf(terms, i * TERM_WORDS + COEFFICIENT, SCALAR_WORDS).set(
      numberToBytesLE(Fr.create(value << 512n), 32),
    );
  }
  groupByChunk(terms, domain);
  const H = new PointList(curve, domain);
  for (const i of range(domain)) {
    const [from, sign] = pointOf(i);
    if (from === undefined) continue;
    H.move(H.doubles, i * H.stride, real.bases.H.points, (from % real.header.domain) * H.stride, sign);
    H.finite[i] = 1;
  }
  return {
    header: {
      ...real.header,
      domain,
      witness_size: SIGNALS,
      verifying_key: { ...real.header.verifying_key, nPublic: 1 },
    },
    terms: buffer,
    rows: countRows(terms, domain),
    bases: {
      A: firstOf(real.bases.A),
      B: firstOf(real.bases.B),
      C: firstOf(real.bases.H),
      H: H.toBases(() => true),
    },
  };
}

function witnessOf(curve: CurveName, random: Random, element: Element): Uint32Array {
  const witness = sharedArray(Uint32Array, SIGNALS * SCALAR_WORDS);
  for (const i of range(SIGNALS))
    bytesOf(witness, i * SCALAR_WORDS, SCALAR_WORDS).set(
      numberToBytesLE(i === 0 ? 1n : element(random, CURVES[curve].Fr.ORDER), 32),
    );
  return witness;
}

const withDerived = (key: Groth16Key): Groth16Key => ({ ...key, bases: { ...key.bases, ...derive(key) } });

async function expectSameProofs(random: Random, key: Groth16Key): Promise<void> {
  const derived = withDerived(key);
  for (const name of ["edges", random.pick(["random", "zeros", "minus ones"] as const), "bits"] as const) {
    const witness = witnessOf(key.bases.H.curve, random, WITNESSES[name]);
    // The result must be correct even if the MSMs were planned for very different witnesses.
    const expectedSizes = random.pick([0, Infinity].map((size) => ({ U: size, Q: size })));
    expect(await unblindedProof({ ...derived, expected_sizes: expectedSizes }, witness, 1), name).toBe(
      await unblindedProof(key, witness, 1),
    );
  }
}

const SHAPES = [
  [1, 1],
  [2, 2],
  [4, 3],
  [8, 8],
  [32, 17],
  [64, 1],
] as const;

describe.each(CURVE_NAMES)("on %s", (curve) => {
  test.each(Object.entries(ROWS))(
    "derived and original points give the same proof for constraints with %s",
    async (name, row) => {
      const random = seeded(name.length);
      for (const [domain, used] of SHAPES)
        await expectSameProofs(random, keyOf(curve, random, domain, used, row));
    },
  );

  test.each(Object.entries(POINTS))(
    "derived and original points give the same proof if the key's H points are %s",
    async (name, pointOf) => {
      const random = seeded(name.length);
      await expectSameProofs(random, keyOf(curve, random, 32, 32, ROWS["checks of bits"], pointOf));
    },
  );

  test("derived points give the same proof with helper threads or precomputation, in a multi-chunk domain", async () => {
    const random = seeded(1);
    const mixed: Row = (random) => random.pick(Object.values(ROWS).slice(0, 3))(random);
    const key = keyOf(curve, random, 1_024, 700, mixed);
    const derived = withDerived(key);
    expect(Object.keys(derived.bases)).toContain("K");
    const witness = witnessOf(curve, random, WITNESSES.edges);
    const expected = await unblindedProof(key, witness, 1);
    expect(await unblindedProof(derived, witness, 3)).toBe(expected);
    expect(await unblindedProof(withPrecomputations(derived), witness, 1)).toBe(expected);
  }, 120_000);

  test("zero rows and small negative products add almost nothing to the estimated MSM size", () => {
    const random = seeded(2);
    const witness = witnessOf(curve, random, WITNESSES.zeros);
    const checks = keyOf(curve, random, 64, 40, ROWS["checks of bits"]);
    const products = keyOf(curve, random, 64, 40, ROWS["plain products"]);
    expect([checks.rows.is_shifted, products.rows.is_shifted]).toEqual([true, false]);
    for (const key of [checks, withDerived(checks)])
      expect(computeMsms(key, witness).domain_sizes).toEqual({ U: 0, Q: 0 });
    for (const key of [products, withDerived(products)])
      expect(computeMsms(key, witnessOf(curve, random, WITNESSES.ones)).domain_sizes).toEqual({
        U: 40,
        Q: 40 / CURVES[curve].bits,
      });
  });

  test("scalar multiplication matches the noble library", () => {
    const { Point } = NOBLE[curve].G1;
    const scalars = scalarsOn(curve);
    const points = scalars.map((_, i) => Point.BASE.multiplyUnsafe(BigInt(i + 1)));
    expect(scaled(curve, points, scalars).map((point) => point.toAffine())).toEqual(
      points.map((point, i) => point.multiplyUnsafe(scalars[i] ?? 0n).toAffine()),
    );
  });
});

test("scalar multiplication keeps a point outside G1 on the curve, and gets its part in G1 right", () => {
  const { Point } = NOBLE.bls12381.G1;
  const { Fp, Fr } = CURVES.bls12381;
  const { h: cofactor } = Point.CURVE();
  const times = (point: G1Point, k: bigint) => point.multiplyUnsafe(k);
  const withoutG1 = (point: G1Point) => times(point, Fr.ORDER - 1n).add(point);
  const torsion = withoutG1(Point.fromAffine({ x: 4n, y: Fp.sqrt(4n ** 3n + 4n) }));
  // The multiples of points of order 3 and 11 reach infinity within a lookup table.
  const [three, eleven] = [Point.fromAffine({ x: 0n, y: 2n }), times(torsion, cofactor / 121n)];
  expect([eleven.is0(), times(eleven, 11n).is0(), times(three, 3n).is0()]).toEqual([false, true, true]);
  const scalars = scalarsOn("bls12381").slice(0, 20);
  const inG1 = (point: G1Point) => times(point, cofactor).toAffine();
  for (const point of [three, eleven, Point.BASE.add(three), Point.BASE.add(torsion)]) {
    const products = scaled("bls12381", Array(scalars.length).fill(point), scalars);
    for (const { x, y } of products) expect(Fp.sqr(y)).toBe(Fp.create(x ** 3n + 4n));
    expect(products.map(inG1)).toEqual(scalars.map((k) => inG1(times(point, k))));
  }
});

type G1Point = WeierstrassPoint<bigint>;

/** Returns nonzero scalars, starting with those at which the recoding or the splitting changes. */
function scalarsOn(curve: CurveName): bigint[] {
  const { Fr, endomorphism } = CURVES[curve];
  const random = seeded(3);
  const lambda = Fr.div(endomorphism.short, endomorphism.long);
  const special = [2n, 3n, 11n, 15n, 16n, 17n, 31n, -1n, -2n, lambda, lambda + 1n, 1n - lambda, lambda ** 2n];
  // The last of these has the longest halves.
  const long = [1n << 127n, (endomorphism.long / 2n) * (lambda + 1n)];
  const others = range(30).map(() => WITNESSES.edges(random, Fr.ORDER) || 1n);
  return [...special, ...long, ...others].map((k) => Fr.create(k));
}

/** Multiplies each point by its scalar with `scale`. */
function scaled(curve: CurveName, points: readonly G1Point[], scalars: readonly bigint[]): G1Point[] {
  const { Fp } = CURVES[curve];
  const [group, list] = [groupOf(curve, 1), new PointList(curve, points.length)];
  const stored = points
    .map((point) => point.toAffine())
    .flatMap(({ x, y }) => [x, y])
    .flatMap((value) => [...numberToBytesLE(Fp.create(value << BigInt(8 * Fp.BYTES)), Fp.BYTES)]);
  const file = new Uint32Array(Uint8Array.from(stored).buffer);
  expect(group.read(file, range(points.length), list.doubles)).toBeUndefined();
  list.finite.fill(1);
  scale(list, (i) => scalars[i] ?? 0n);
  return points.map((_, i) => {
    const bytes = new Uint8Array(2 * Fp.BYTES);
    list.move(group.doubles, group.cells / 8, list.doubles, i * list.stride);
    group.write(group.cells, new Uint32Array(bytes.buffer), 0);
    const [x, y] = [bytesToNumberLE(bytes.subarray(0, Fp.BYTES)), bytesToNumberLE(bytes.subarray(Fp.BYTES))];
    return NOBLE[curve].G1.Point.fromAffine({ x, y });
  });
}
