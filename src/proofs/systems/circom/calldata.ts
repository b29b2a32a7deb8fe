// Formats calldata for snarkjs's Solidity verifiers. The output matches `zkey export soliditycalldata`
// exactly, including whitespace.

import type { Curve } from "../../curves/curve.ts";
import { fieldToHex } from "../../encoding/field.ts";

export const word = (decimal: unknown): string => fieldToHex(BigInt(String(decimal)));
export const quotedWord = (decimal: unknown): string => `"${word(decimal)}"`;

/** Returns the x and y coordinates of a point from a verified proof. */
export const affine = (point: unknown): unknown[] => (point as readonly unknown[]).slice(0, 2);

/** Formats a list the way snarkjs does, with a space after the first comma only. */
export const proofWords = (words: readonly string[]): string => `[${words.join(",").replace(",", ", ")}]`;

/** Whether a curve's coordinates are too large for one word, as those of BLS12-381 are. */
export const isWide = ({ Fp }: Curve): boolean => Fp.ORDER >= 2n ** 256n;

/**
 * Lists a point's coordinates as words. A wide coordinate takes two, with the high one first, as EIP-2537
 * specifies.
 */
export function pointWords(curve: Curve, point: unknown): bigint[] {
  const coordinates = affine(point)
    .flat()
    .map((decimal) => BigInt(String(decimal)));
  return isWide(curve) ? coordinates.flatMap((x) => [x >> 256n, BigInt.asUintN(256, x)]) : coordinates;
}

/**
 * Formats the arguments for a contract on a wide curve. Solidity has no empty arrays, so these contracts take
 * one zero if the circuit has no public signals.
 */
export function wideCalldata(proof: readonly (readonly unknown[])[], signals: readonly unknown[]): string {
  return [...proof, signals.length > 0 ? signals : [0]].map((list) => `[${list.map(quotedWord)}]`).join();
}
