// Reads witnesses and a key's points into memory that all threads share.

import { bn254 } from "@noble/curves/bn254.js";
import { bytesToNumberLE, numberToBytesLE } from "@noble/curves/utils.js";
import { BadFile, type Sections, withSections } from "../files/binary-files.ts";
import { groupOf } from "./buckets.ts";
import type { Degree } from "./curve.ts";
import { bufferOf, isBlank, LIMBS, range, WORDS } from "./limbs.ts";
import { type Bases, sharedArray } from "./msm.ts";

const POINTS_PER_READ = 16_384;

const { Fp, Fp2, Fr } = bn254.fields;

export const bytesOf = (words: Uint32Array, at = 0, count = words.length): Uint8Array =>
  new Uint8Array(words.buffer, words.byteOffset + 4 * at, 4 * count);

/**
 * Rechecks a rejected point with the noble library, so that a bug in our arithmetic isn't reported as a
 * damaged key.
 */
function isOnCurve(words: Uint32Array, index: number, degree: Degree): boolean {
  const [a = 0n, b = 0n, c = 0n, d = 0n] = range(2 * degree).map((n) =>
    Fp.div(bytesToNumberLE(bytesOf(words, (2 * degree * index + n) * WORDS, WORDS)), Fp.create(1n << 256n)),
  );
  if (degree === 1) return Fp.sqr(b) === Fp.add(Fp.pow(a, 3n), bn254.G1.Point.CURVE().b);
  const right = Fp2.add(Fp2.pow({ c0: a, c1: b }, 3n), bn254.G2.Point.CURVE().b);
  return Fp2.eql(Fp2.sqr({ c0: c, c1: d }), right);
}

/**
 * Reads and validates the points in one section of a zkey.
 *
 * @param firstIndex The index of the first point's scalar.
 * @throws {BadFile} If a point is not on the curve.
 */
export async function readBases(
  sections: Sections,
  { name, id, degree }: { readonly name: string; readonly id: number; readonly degree: Degree },
  firstIndex = 0,
): Promise<Bases> {
  const [pointWords, pointDoubles] = [2 * degree * WORDS, 2 * degree * LIMBS];
  const total = sections.length(id) / (4 * pointWords);
  // Points at infinity are left out. The unused end of the arrays is never written, so it takes no physical
  // memory.
  const [points, indexes] = [
    sharedArray(Float64Array, total * pointDoubles),
    sharedArray(Uint32Array, total),
  ];
  const words = new Uint32Array(Math.min(total, POINTS_PER_READ) * pointWords);
  let count = 0;
  for (let first = 0; first < total; first += POINTS_PER_READ) {
    const length = Math.min(POINTS_PER_READ, total - first);
    await sections.fill(id, 4 * first * pointWords, bytesOf(words, 0, length * pointWords));
    const finite = range(length).filter((i) => !isBlank(words, i * pointWords, pointWords));
    const wrong = groupOf(degree).read(words, finite, points.subarray(count * pointDoubles));
    if (wrong !== undefined) {
      if (isOnCurve(words, wrong, degree)) throw new Error("the curve arithmetic rejected a valid point");
      throw new BadFile(`is damaged: point ${first + wrong} of its section ${name} is not on the curve`);
    }
    for (const i of finite) indexes[count++] = firstIndex + first + i;
  }
  return { degree, points: points.subarray(0, count * pointDoubles), indexes: indexes.subarray(0, count) };
}

/**
 * Loads the elements of a `.wtns` file, at eight words per element. Each is reduced modulo the field order,
 * because a user-supplied file may contain larger values.
 */
export async function loadWitness(file: string | Uint8Array, size: number): Promise<Uint32Array> {
  const words = sharedArray(Uint32Array, size * WORDS);
  // An in-memory witness comes from the calculator, which always puts the elements at the end of the file.
  if (typeof file !== "string") bufferOf(file.subarray(-words.byteLength)).copy(bytesOf(words));
  else await withSections(file, "wtns", (sections) => sections.fill(2, 0, bytesOf(words)));
  const highest = Number(Fr.ORDER >> 224n);
  for (let at = 0; at < words.length; at += WORDS) {
    if ((words[at + WORDS - 1] ?? 0) < highest) continue;
    const element = bytesOf(words, at, WORDS);
    element.set(numberToBytesLE(Fr.create(bytesToNumberLE(element)), element.length));
  }
  return words;
}

export function publicSignalsOf(witness: Uint32Array, count: number): string[] {
  return range(count).map((i) => String(bytesToNumberLE(bytesOf(witness, (i + 1) * WORDS, WORDS))));
}
