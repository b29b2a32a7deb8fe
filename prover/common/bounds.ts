// Derives how large the factors of a multiplication (field.ts) may be, for a field with the prime p and L limbs.
//
// Reduction is lazy. An element has the WEIGHT w if no limb exceeds w·2^43 in magnitude, and its value does
// not exceed 2w·p. The rules:
//
// 1. A constant and the result of `multiply` have weight 1. Any number from a file has the weight `file`.
// 2. `add` and `subtract` propagate no carries, so the weights of their arguments add up.
// 3. The weight of a multiplication is the sum of the products of its factors' weights. It must not exceed
//    `exact`, and neither must the sum of the subtrahends' weights.
// 4. The result of a multiplication is PACKABLE if it has no subtrahends, and its weight doesn't exceed
//    `packable`. It then lies between −p and p, so all its limbs are 0 if it is 0 modulo p. `pack` and
//    `isZero` need that.
//
// Why a multiplication of weight W is exact. The value bounds an element's top limb, which is therefore far
// smaller than the others. So the largest column has L − 1 terms of at most 2^86 per unit of weight, and the
// reduction adds at most L more. If their sum stays below 2^95 − 2^86, then ROUNDER plus that sum stays
// between 2^96 and 2^97, where the doubles are the multiples of 2^44. The rounding error of a term is at most
// 2^43, and is recovered exactly. These errors (at most 5·L, for four products) and the carry (about 2^51)
// stay below 2^52, so their product with −1/p modulo 2^44 is below 2^95 too. The subtrahends come later, and
// a multiple of p is taken from them first. They add at most (3W + 1)·2^43, and the total must stay below
// 2^53.
//
// Why its result has weight 1. The folds change the result by at most (L − 2)·2^43·p/2^88 + 1, and
// Montgomery's steps by at most (2^87 + 2^43)·p/2^88. So its value is below W·(2p)²/R + 0.501·p. The sum of
// the subtrahends is first reduced to at most 0.51·p. The total must not exceed 2p.
//
//   Field                 L   R/p      exact   packable   file
//   BN254, both           6   1,354    101     101        3
//   BLS12-381, scalars    6   565      101     70         2
//   BLS12-381, base       9   40,318   62      62         5

import { type Format, LIMB_BITS, range } from "./limbs.ts";

/** The weights that the file header defines. */
export interface Bounds {
  readonly exact: number;
  readonly packable: number;
  readonly file: number;
}

export const PRODUCTS_MAX = 4;
const LIMB_MAX = 1n << BigInt(LIMB_BITS - 1);
const TERM_MAX = LIMB_MAX * LIMB_MAX;
/** How much the reduction and the subtrahends add to a result, in thousandths of p. */
const [REDUCTION, SUBTRAHENDS] = [501n, 510n];

/** @throws {RangeError} If the argument in the file header doesn't apply to this field. */
export function boundsOf(p: bigint, { limbs, words, R }: Format): Bounds {
  const topOfP = p >> BigInt(LIMB_BITS * (limbs - 1));
  const top = 2n * (topOfP + 2n);
  const limbMax = (i: number) => (i < 0 || i >= limbs ? 0n : i === limbs - 1 ? top : LIMB_MAX);
  const columns = range(2 * limbs - 1).map((k) =>
    range(limbs).reduce((sum, i) => sum + limbMax(i) * limbMax(k - i), 0n),
  );
  /** Returns the largest weight whose products stay below this many thousandths of p. */
  const weightBelow = (thousandths: bigint) => Number((thousandths * R) / (4_000n * p));
  const exact = Math.min(
    ...columns.map((column) => Number((2n ** 95n - BigInt(limbs + 1) * TERM_MAX) / column)),
    Number((2n ** 52n / LIMB_MAX - 1n) / 3n),
    weightBelow(2_000n - REDUCTION - SUBTRAHENDS),
  );
  const errors = BigInt((PRODUCTS_MAX + 1) * limbs) * LIMB_MAX;
  // The subtrahends' multiple of p is estimated from the top limbs, which is off by up to 2W/topOfP.
  const isEstimateClose = 1_000n * 2n * BigInt(exact) < (SUBTRAHENDS - 500n) * topOfP;
  if (top > LIMB_MAX || errors >= 2n ** 50n || !isEstimateClose)
    throw new RangeError(`${limbs} limbs don't suit the prime ${p}`);
  return {
    exact,
    packable: Math.min(exact, weightBelow(1_000n - REDUCTION)),
    // The limbs of a number from a file are unsigned, so its weight is at least 2.
    file: Math.max(2, Number((1n << BigInt(32 * words)) / (2n * p)) + 1),
  };
}
