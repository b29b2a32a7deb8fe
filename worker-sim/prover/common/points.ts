// Converts coordinates to mcl's points, and those to snarkjs's JSON.

import type { Fp, G1, G2 } from "mcl-wasm";
import { isBlank, range, WORDS } from "./limbs.ts";
import mcl from "./mcl.ts";

const NUMBER_BYTES = 4 * WORDS;

export function elementOf(value: Uint8Array | string): Fp {
  const element = new mcl.Fp();
  if (typeof value === "string") element.setStr(value);
  else element.setLittleEndianMod(value);
  return element;
}

const one = (): Fp => elementOf("1");

export function g1([x = one(), y = one()]: readonly Fp[]): G1 {
  const point = new mcl.G1();
  point.setX(x);
  point.setY(y);
  point.setZ(one());
  return point;
}

export function g2([x0 = one(), x1 = one(), y0 = one(), y1 = one()]: readonly Fp[]): G2 {
  const pair = (c0: Fp, c1: Fp) => {
    const element = new mcl.Fp2();
    element.set_a(c0);
    element.set_b(c1);
    return element;
  };
  const point = new mcl.G2();
  point.setX(pair(x0, x1));
  point.setY(pair(y0, y1));
  point.setZ(pair(one(), new mcl.Fp()));
  return point;
}

const coordinatesOf = ({ buffer, byteOffset, length }: Uint32Array): Fp[] =>
  range(length / WORDS).map((n) =>
    elementOf(new Uint8Array(buffer, byteOffset + n * NUMBER_BYTES, NUMBER_BYTES)),
  );

/** Converts the result of an MSM, in which zeros stand for the point at infinity. */
export const g1OfWords = (words: Uint32Array): G1 =>
  isBlank(words, 0, words.length) ? new mcl.G1() : g1(coordinatesOf(words));
export const g2OfWords = (words: Uint32Array): G2 =>
  isBlank(words, 0, words.length) ? new mcl.G2() : g2(coordinatesOf(words));

/**
 * Converts a point to snarkjs's JSON format. mcl prints a finite point as "1 x y" in affine coordinates, and
 * the point at infinity as "0".
 */
export function jsonOfG1(point: G1): readonly string[] {
  const [z = "0", x = "0", y = "1"] = point.getStr().split(" ");
  return [x, y, z];
}
