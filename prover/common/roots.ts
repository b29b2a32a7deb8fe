// The roots of unity of the scalar fields, and the order in which an FFT visits them.

import type { CurveName } from "../files/binary-files.ts";
import { CURVES } from "./curve-parameters.ts";

/** A quadratic non-residue in both fields. snarkjs keys use its powers as their roots of unity. */
export const NON_RESIDUE = 5n;

export function rootOfUnity(curve: CurveName, order: number): bigint {
  const { Fr } = CURVES[curve];
  return Fr.pow(NON_RESIDUE, (Fr.ORDER - 1n) / BigInt(order));
}

export const log2 = (power: number): number => 31 - Math.clz32(power);

/** Reverses the bits of an index below `count`, which is a power of 2. */
export function bitReverse(index: number, count: number): number {
  let result = 0;
  for (let bit = 1; bit < count; bit <<= 1) result = (result << 1) | Number((index & bit) !== 0);
  return result;
}
