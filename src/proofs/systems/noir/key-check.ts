// Validates bb's verifying keys. This is apart from `format.ts`, so that the CLI can use that without loading a curve.

import { bn254 } from "../../curves/bn254.ts";
import { Malformed } from "../../verification/malformed.ts";
import {
  bytesOf,
  LOW_BITS,
  logSizeOf,
  numbersIn,
  PAIRING_WORDS,
  PROOF_FORMAT,
  RESERVED_ROWS,
  TARGETS,
  type Target,
  WORD_BYTES,
} from "./format.ts";

/**
 * A key starts with three words: log2 of the row count, the number of public inputs, and the row of the first
 * public input.
 */
const HEAD_WORDS = 3;
const KEY_POINTS = 28;

/** Whether two numbers are the reduced coordinates of a finite point of BN254. */
export const isOnCurve = (x: bigint, y: bigint): boolean =>
  x < bn254.Fp.ORDER && y < bn254.Fp.ORDER && bn254.g1(x, y) !== undefined;

/**
 * Checks that a key is well formed and matches the target and the number of public inputs. Throws `Malformed`
 * otherwise.
 */
export function checkKey(key: string, target: Target, publicWords: number): void {
  const words = numbersIn(bytesOf(key));
  const limbs = TARGETS[target].hash === "keccak" ? 1 : 2;
  const length = HEAD_WORDS + 2 * limbs * KEY_POINTS;
  if (words.length !== length)
    throw new Malformed(
      `the key is ${words.length * WORD_BYTES} bytes, but the target ${target} requires ${length * WORD_BYTES}. ${PROOF_FORMAT}`,
    );
  const [, publicCount = 0n, firstRow, ...rest] = words;
  if (logSizeOf(key) === 0 || firstRow !== BigInt(RESERVED_ROWS))
    throw new Malformed(`the key comes from a different version of bb. ${PROOF_FORMAT}`);
  const ownCount = publicCount - BigInt(PAIRING_WORDS);
  if (ownCount !== BigInt(publicWords))
    throw new Malformed(
      `the key has ${ownCount} public inputs, but the ABI has ${publicWords}, so they come from different programs`,
    );
  const coordinate = (i: number): bigint =>
    rest.slice(i * limbs, (i + 1) * limbs).reduceRight((high, low) => (high << LOW_BITS) + low, 0n);
  for (let point = 0; point < KEY_POINTS; point++) {
    const [x, y] = [coordinate(2 * point), coordinate(2 * point + 1)];
    // Allow the point at infinity, which is the commitment to an unused selector.
    if (x === 0n && y === 0n) continue;
    if (!isOnCurve(x, y)) throw new Malformed(`point ${point} of the key is not on the curve`);
  }
}
