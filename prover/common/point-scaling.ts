// Multiplies each point in a list by its own scalar, using the batched affine additions of curve.ts.
//
// The map (x, y) → (β·x, y), where β³ = 1, multiplies a G1 point by a cube root of unity λ. We split a scalar
// as k = k0 + k1·λ, into two 127-bit halves that share their doublings (Gallant, Lambert and Vanstone 2001).
// Each half is written in width-5 non-adjacent form, whose digits are either 0, or odd and below 16 in
// magnitude. The running time depends on the scalars, so they must be public.
//
// On BLS12-381, the curve has points outside G1, and we don't check a key for them. Such a point is the sum of
// a point of G1 and one whose order divides the cofactor. Additions and the endomorphism keep these two parts
// separate, so a product is on the curve and its part in G1 is right. Its other part is arbitrary, and makes
// a proof fail verification unless it cancels.

import type { CurveName } from "../files/binary-files.ts";
import { groupOf } from "./buckets.ts";
import { BATCH, type Group } from "./curve.ts";
import { CURVES } from "./curve-parameters.ts";
import type { PointList } from "./point-list.ts";

const WIDTH = 5;
/**
 * The number of odd multiples (1, 3, …, 15) in a point's lookup table. They are followed in the table by
 * their images under the endomorphism.
 */
const MULTIPLES = 2 ** (WIDTH - 2);
/** Each half of a scalar is below 2^127, and its non-adjacent form can need one extra digit. */
const DIGITS = 128;

/**
 * Splits a scalar into (k0, k1) by subtracting the nearest point of the endomorphism's lattice. For a scalar
 * near 0 or near the group order, k1 is 0.
 */
function halvesOf(curve: CurveName, scalar: bigint): readonly bigint[] {
  const [{ ORDER }, { short, long }] = [CURVES[curve].Fr, CURVES[curve].endomorphism];
  const nearest = (factor: bigint) => (2n * scalar * factor + ORDER) / (2n * ORDER);
  const [first, second] = [nearest(short), nearest(long)];
  return [scalar - first * short - second * (long + short), first * long - second * short];
}

/**
 * Returns the interleaved digits of a scalar's two halves, least significant first. High-order zeros are
 * trimmed.
 */
function digitsOf(curve: CurveName, scalar: bigint): Int8Array {
  const digits = new Int8Array(2 * DIGITS);
  let length = 0;
  for (const [half, value] of halvesOf(curve, scalar).entries()) {
    const sign = value < 0n ? -1 : 1;
    const bits = (value < 0n ? -value : value).toString(2);
    const bitAt = (i: number) => (i < bits.length ? bits.charCodeAt(bits.length - 1 - i) & 1 : 0);
    for (let i = 0, carry = 0; i <= bits.length; i++) {
      if (bitAt(i) === carry) continue;
      let digit = carry;
      for (let k = 0; k < WIDTH; k++) digit += bitAt(i + k) << k;
      carry = digit >> (WIDTH - 1);
      digits[2 * i + half] = sign * (digit - (carry << WIDTH));
      length = Math.max(length, 2 * i + half + 1);
      i += WIDTH - 1;
    }
  }
  return digits.subarray(0, length);
}

/**
 * Multiplies up to BATCH points of a list at once. The thread's WebAssembly memory holds their tables and
 * their running sums.
 */
class Batch {
  readonly #list: PointList;
  readonly #group: Group;
  readonly #indexes = new Int32Array(BATCH);
  /** Row d contains digit d of each point's scalar. */
  readonly #digits = new Int8Array(2 * DIGITS * BATCH);
  /** For each point, 0 if its running sum is the point at infinity, and 1 otherwise. */
  readonly #finite = new Uint8Array(BATCH);
  /** For each queued addition, the position within this batch of the point that it belongs to. */
  readonly #owners = new Int32Array(BATCH);
  #count = 0;
  #pairs = 0;
  #length = 0;
  /** The number of odd multiples that the digits of this batch need. */
  #multiples = 1;

  constructor(list: PointList) {
    this.#list = list;
    this.#group = groupOf(list.curve, 1);
  }

  push(index: number, digits: Int8Array): void {
    for (let d = 0; d < digits.length; d++) {
      const digit = digits[d] ?? 0;
      if (digit === 0) continue;
      this.#digits[d * BATCH + this.#count] = digit;
      this.#multiples = Math.max(this.#multiples, (Math.abs(digit) + 1) >> 1);
    }
    this.#length = Math.max(this.#length, digits.length);
    this.#indexes[this.#count++] = index;
    if (this.#count === BATCH) this.flush();
  }

  flush(): void {
    if (this.#count === 0) return;
    this.#fillTables();
    this.#finite.fill(0);
    for (let d = this.#length - 1; d >= 0; d--) {
      if (d & 1) this.#double();
      this.#addDigits(d);
    }
    // No scalar is 0, so a product or a table entry can be infinite only if the point has no part in G1. The
    // addition then leaves another such point in its place, which serves equally well.
    for (let i = 0; i < this.#count; i++)
      this.#list.set(this.#indexes[i] ?? 0, this.#group.doubles, this.#sumOf(i) >> 3);
    this.#digits.fill(0);
    this.#count = this.#length = 0;
    this.#multiples = 1;
  }

  /** Returns the address of an entry in the table of the point at position `i`. */
  #entryOf(i: number, entry: number): number {
    return this.#group.cells + (entry * BATCH + i) * this.#group.point_bytes;
  }

  #sumOf(i: number): number {
    return this.#entryOf(i, 2 * MULTIPLES);
  }

  #pair(first: number, second: number, sign: number): void {
    const { firsts, seconds, signs } = this.#group;
    firsts[this.#pairs] = first;
    seconds[this.#pairs] = second;
    signs[this.#pairs++] = sign;
  }

  /** Returns the number of queued pairs, and empties the queue. */
  #takePairs(): number {
    const pairs = this.#pairs;
    this.#pairs = 0;
    return pairs;
  }

  #fillTables(): void {
    const group = this.#group;
    const { doubles } = group;
    const count = this.#count;
    const copyEntry = (to: number, from: number) =>
      doubles.copyWithin(
        this.#entryOf(0, to) >> 3,
        this.#entryOf(0, from) >> 3,
        this.#entryOf(count, from) >> 3,
      );
    const pairEntries = (first: number, second: number) => {
      for (let i = 0; i < count; i++) this.#pair(this.#entryOf(i, first), this.#entryOf(i, second), 1);
      return this.#takePairs();
    };
    for (let i = 0; i < count; i++)
      this.#list.move(
        doubles,
        this.#entryOf(i, 0) >> 3,
        this.#list.doubles,
        (this.#indexes[i] ?? 0) * this.#list.stride,
      );
    // Temporarily use the running sum's entry to hold the doubled point.
    const twice = 2 * MULTIPLES;
    copyEntry(twice, 0);
    if (this.#multiples > 1) group.addPairs(pairEntries(twice, twice), true);
    for (let entry = 0; entry < this.#multiples; entry++) {
      if (entry > 0) {
        copyEntry(entry, entry - 1);
        group.addPairs(pairEntries(entry, twice));
      }
      group.applyEndomorphism(pairEntries(MULTIPLES + entry, entry));
    }
  }

  #double(): void {
    for (let i = 0; i < this.#count; i++)
      if (this.#finite[i] === 1) this.#pair(this.#sumOf(i), this.#sumOf(i), 1);
    if (this.#pairs > 0) this.#group.addPairs(this.#takePairs(), true);
  }

  /** Adds to each running sum the table entry selected by digit `d` of its scalar. */
  #addDigits(d: number): void {
    const { doubles, vanished } = this.#group;
    for (let i = 0; i < this.#count; i++) {
      const digit = this.#digits[d * BATCH + i] ?? 0;
      if (digit === 0) continue;
      const sign = (digit >> 31) | 1;
      const entry = this.#entryOf(i, (d & 1) * MULTIPLES + ((sign * digit) >> 1));
      if (this.#finite[i] === 1) {
        this.#owners[this.#pairs] = i;
        this.#pair(this.#sumOf(i), entry, sign);
      } else this.#list.move(doubles, this.#sumOf(i) >> 3, doubles, entry >> 3, sign);
      this.#finite[i] = 1;
    }
    const pairs = this.#takePairs();
    if (pairs > 0) this.#group.addPairs(pairs);
    for (let pair = 0; pair < pairs; pair++)
      if (vanished[pair] === 1) this.#finite[this.#owners[pair] ?? 0] = 0;
  }
}

/**
 * Multiplies the points in place. `scalarOf` is called once for each index, in order, and must return a
 * reduced scalar.
 */
export function scale(list: PointList, scalarOf: (index: number) => bigint): void {
  const batch = new Batch(list);
  // Cache the last scalar's digits, because long runs of points share the same scalar in an FFT.
  let [latest, digits] = [1n, digitsOf(list.curve, 1n)];
  for (let index = 0; index < list.length; index++) {
    const scalar = scalarOf(index);
    if (scalar === 0n) list.finite[index] = 0;
    if (scalar === 1n || list.finite[index] === 0) continue;
    if (scalar !== latest) [latest, digits] = [scalar, digitsOf(list.curve, scalar)];
    batch.push(index, digits);
  }
  batch.flush();
}
