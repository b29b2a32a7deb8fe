// Checks the pairing accumulator at the start of an UltraHonk proof. A program that verifies other proofs
// leaves their final pairing check to its own verifier, as two points. Other programs leave zeros.
//
// Before 5.2.1, bb accepts an accumulator with exactly one point at infinity (GHSA-2hc8-mq24-76v2), which can
// hide an invalid inner proof. Later versions can abort on a malformed one (GHSA-73xc-j27q-wg75). So run this
// check before every verification, whatever the version of bb.

import { Malformed } from "../../verification/malformed.ts";
import { LOW_BITS, numbersIn, PAIRING_WORDS, WORD_BYTES } from "./format.ts";
import { isOnCurve } from "./key-check.ts";

const wordsOf = (proof: Uint8Array): bigint[] => numbersIn(proof.subarray(0, PAIRING_WORDS * WORD_BYTES));
const isZero = (words: readonly bigint[]): boolean => words.every((word) => word === 0n);

/** Whether a proof carries the accumulator of other proofs. */
export const isRecursive = (proof: Uint8Array): boolean => !isZero(wordsOf(proof));

/**
 * Returns why four words aren't a finite point on the curve. Unlike in a key, each coordinate has a low and a
 * high word for every target.
 */
function faultOf(words: readonly bigint[]): string | undefined {
  if (isZero(words)) return "is at infinity, but the other point is not";
  const [xLow = 0n, xHigh = 0n, yLow = 0n, yHigh = 0n] = words;
  if ((xLow | yLow) >> LOW_BITS !== 0n) return `has a low word of more than ${LOW_BITS} bits`;
  if (!isOnCurve(xLow + (xHigh << LOW_BITS), yLow + (yHigh << LOW_BITS))) return "is not on the curve";
  return undefined;
}

/** Throws `Malformed` unless a proof's accumulator is all zeros, or two finite points on the curve. */
export function checkAccumulator(proof: Uint8Array): void {
  if (!isRecursive(proof)) return;
  const words = wordsOf(proof);
  const half = PAIRING_WORDS / 2;
  for (const [name, point] of Object.entries({ first: words.slice(0, half), second: words.slice(half) })) {
    const fault = faultOf(point);
    if (fault !== undefined)
      throw new Malformed(`the proof's pairing accumulator is malformed: its ${name} point ${fault}`);
  }
}
