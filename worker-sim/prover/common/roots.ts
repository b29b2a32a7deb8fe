// The roots of unity of the scalar field, and the order in which an FFT visits them.

import { bn254 } from "@noble/curves/bn254.js";

/** A quadratic non-residue. snarkjs keys use its powers as their roots of unity. */
export const NON_RESIDUE = 5n;

const { Fr } = bn254.fields;

export const rootOfUnity = (order: number): bigint => Fr.pow(NON_RESIDUE, (Fr.ORDER - 1n) / BigInt(order));

export const log2 = (power: number): number => 31 - Math.clz32(power);

/** Reverses the bits of an index below `count`, which is a power of 2. */
export function bitReverse(index: number, count: number): number {
  let result = 0;
  for (let bit = 1; bit < count; bit <<= 1) result = (result << 1) | Number((index & bit) !== 0);
  return result;
}
