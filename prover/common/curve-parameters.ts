// The constants of the curves that the built-in prover supports. They are written out, because importing a
// whole curve from noble would slow down the start of every helper thread.
//
// Data that is sent between threads refers to its curve by name.

import { Field, type IField } from "@noble/curves/abstract/modular.js";
import type { CurveName } from "../files/binary-files.ts";
import { FORMAT_256, FORMAT_384, type Format } from "./limbs.ts";

/** The degree of the coordinates' field over the base field: 1 for G1, and 2 for G2. */
export type Degree = 1 | 2;

export interface CurveParameters {
  /** The base field, of which coordinates consist. A coordinate in G2 is c0 + c1·u with u² = −1. */
  readonly Fp: IField<bigint>;
  /** The scalar field. Its format is SCALAR_FORMAT. */
  readonly Fr: IField<bigint>;
  /** The format of the base field. */
  readonly format: Format;
  /** For each group, the coefficients of b in its equation y² = x³ + b. */
  readonly b: Readonly<Record<Degree, readonly bigint[]>>;
  /** The bits that an MSM reads from a scalar. Booth's recoding needs one more than the field's order has. */
  readonly bits: number;
  /** How long a point addition takes, relative to one on BN254. */
  readonly additionTime: number;
  /**
   * `beta` is a cube root of unity in the base field. The map (x, y) → (beta·x, y) multiplies a point of G1
   * by a cube root of unity λ in the scalar field. (short, −long) and (long + short, short) are a basis of
   * the pairs (k0, k1) with k0 + k1·λ = 0.
   */
  readonly endomorphism: Readonly<Record<"beta" | "short" | "long", bigint>>;
}

/** The parameters from which the BN and the BLS12 construction derive their primes. */
const [BN, BLS] = [4_965_661_367_192_848_881n, -0xd201000000010000n];

export const CURVES: Readonly<Record<CurveName, CurveParameters>> = {
  bn128: {
    Fp: Field(0x30644e72e131a029b85045b68181585d97816a916871ca8d3c208c16d87cfd47n),
    Fr: Field(0x30644e72e131a029b85045b68181585d2833e84879b9709143e1f593f0000001n),
    format: FORMAT_256,
    b: {
      1: [3n],
      2: [
        0x2b149d40ceb8aaae81be18991be06ac3b5b4c5e559dbefa33267e6dc24a138e5n,
        0x009713b03af0fed4cd2cafadeed8fdf4a74fa084e52d1852e4a2bd0685c315d2n,
      ],
    },
    bits: 255,
    additionTime: 1,
    endomorphism: {
      beta: 18n * BN ** 3n + 18n * BN ** 2n + 9n * BN + 1n,
      short: 2n * BN + 1n,
      long: 6n * BN ** 2n + 2n * BN,
    },
  },
  bls12381: {
    Fp: Field(
      0x1a0111ea397fe69a4b1ba7b6434bacd764774b84f38512bf6730d2a0f6b0f6241eabfffeb153ffffb9feffffffffaaabn,
    ),
    Fr: Field(0x73eda753299d7d483339d80809a1d80553bda402fffe5bfeffffffff00000001n),
    format: FORMAT_384,
    b: { 1: [4n], 2: [4n, 4n] },
    bits: 256,
    additionTime: 2,
    endomorphism: {
      beta: -(BLS ** 5n) + 3n * BLS ** 4n - 3n * BLS ** 3n + BLS - 2n,
      short: 1n,
      long: BLS ** 2n - 1n,
    },
  },
};

export const CURVE_NAMES = Object.keys(CURVES) as readonly CurveName[];

/** Returns the number of doubles in a point in memory. */
export const pointDoubles = (curve: CurveName, degree: Degree): number =>
  2 * degree * CURVES[curve].format.limbs;

/** Returns the number of 32-bit words in a point in a file. */
export const pointWords = (curve: CurveName, degree: Degree): number =>
  2 * degree * CURVES[curve].format.words;

/** Returns a function that calls `create` once for each curve that this thread uses. */
export function perCurve<Value>(create: (curve: CurveName) => Value): (curve: CurveName) => Value {
  const values: Partial<Record<CurveName, Value>> = {};
  return (curve) => (values[curve] ??= create(curve));
}
