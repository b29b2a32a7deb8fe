// The sum of scalars times points, by Pippenger's bucket method (Bernstein, Doumen, Lange and Oosterwijk 2012, section 4).
//
// A scalar is cut into windows of `width` bits, with Booth's signed digits, which need no carry from the window below. Each point
// goes into the bucket of its digit. A table has each point times the power of 2 of each window, so that all windows share one set
// of buckets, and can be wider. The time depends on the scalars, as that of snarkjs and rapidsnark does.

import { Buckets, groupOf } from "./buckets.ts";
import { BITS, windowsOf } from "./costs.ts";
import { BATCH, type Degree } from "./curve.ts";
import { LIMBS, range, WORDS } from "./limbs.ts";

/** Windows without a table are summed together up to so many buckets, because the last batches of each step are nearly empty. */
const BUCKETS_TOGETHER = 2 ** 14;

export interface Table {
  readonly width: number;
  /** One row of points for each window. */
  readonly points: Float64Array;
}

/** The points of one section of a key, without those at infinity. The arrays are shared between threads, and never change. */
export interface Bases {
  readonly degree: Degree;
  readonly points: Float64Array;
  /** The index of each point's scalar. */
  readonly indexes: Uint32Array;
  readonly table?: Table | undefined;
}

/** The windows from `first` to before `end`. With a table, `width` is the table's. */
export interface Windows {
  readonly width: number;
  readonly first: number;
  readonly end: number;
}

/** Stands for the sum of 2^exponents[i] times the i-th point, whose plain coordinates are in `words`. */
export interface Terms {
  readonly exponents: readonly number[];
  readonly words: Uint32Array;
}

export function sharedArray<View>(
  Type: { new (buffer: SharedArrayBuffer): View; readonly BYTES_PER_ELEMENT: number },
  length: number,
): View {
  return new Type(new SharedArrayBuffer(length * Type.BYTES_PER_ELEMENT));
}

function bitLength(scalars: Uint32Array, index: number): number {
  let word = WORDS - 1;
  while (word > 0 && scalars[WORDS * index + word] === 0) word--;
  return 32 * word + 32 - Math.clz32(scalars[WORDS * index + word] ?? 0);
}

export function loadOf({ indexes }: Bases, scalars: Uint32Array): number {
  let bits = 0;
  for (let i = 0; i < indexes.length; i++) bits += bitLength(scalars, indexes[i] ?? 0);
  return bits / BITS;
}

/** A window's bits, plus the bit below them, less twice the highest: from −2^(width − 1) to 2^(width − 1). */
function digitOf(scalars: Uint32Array, index: number, window: number, width: number): number {
  const below = window * width - 1;
  const [word, shift] = [below >> 5, below & 31];
  const low = word < 0 ? 0 : (scalars[WORDS * index + word] ?? 0);
  const high = word === WORDS - 1 ? 0 : (scalars[WORDS * index + word + 1] ?? 0);
  const bits = (low >>> shift) | ((high << 1) << (31 - shift));
  return (((bits << (31 - width)) >> (31 - width)) + 1) >> 1;
}

/** Adds the points at `positions` to the buckets of their digits, which begin at `base`. */
function distribute(
  buckets: Buckets,
  base: number,
  { degree, indexes, points, table }: Bases,
  positions: Uint32Array,
  scalars: Uint32Array,
  window: number,
  width: number,
): void {
  const size = 2 * degree * LIMBS;
  const row = table?.points.subarray(window * points.length) ?? points;
  for (let i = 0; i < positions.length; i++) {
    const position = positions[i] ?? 0;
    const digit = digitOf(scalars, indexes[position] ?? 0, window, width);
    if (digit !== 0) buckets.add(base + Math.abs(digit), row, position * size, (digit >> 31) | 1);
  }
}

/**
 * Leaves `width` buckets for each set: the sum of all whose digit has this bit. The step between, by the low and by the high half of
 * the digit, makes that two additions for each bucket.
 */
function sumByBits(buckets: Buckets, sets: number, width: number): void {
  const [digits, low_bits] = [2 ** (width - 1) + 1, width >> 1];
  const lows = 1 << low_bits;
  const halves = lows + (digits >> low_bits) + 1;
  buckets.regroup(sets * halves, (bucket, addTo) => {
    const set = Math.floor(bucket / digits);
    const digit = bucket - set * digits;
    if (digit % lows > 0) addTo(set * halves + (digit % lows));
    if (digit >= lows) addTo(set * halves + lows + (digit >> low_bits));
  });
  buckets.regroup(sets * width, (bucket, addTo) => {
    const set = Math.floor(bucket / halves);
    const half = bucket - set * halves;
    const value = half < lows ? half : (half - lows) << low_bits;
    for (let bit = 0; bit < width; bit++) if ((value >> bit) & 1) addTo(set * width + bit);
  });
}

/** The positions of the points whose scalars have at least so many bits. */
function positionsFrom({ indexes }: Bases, scalars: Uint32Array, bits: number): Uint32Array {
  const positions = new Uint32Array(indexes.length);
  let count = 0;
  for (let i = 0; i < indexes.length; i++)
    if (bitLength(scalars, indexes[i] ?? 0) >= bits) positions[count++] = i;
  return positions.subarray(0, count);
}

/** @param scalars eight words for each, below 2^254 */
export function sumWindows(bases: Bases, scalars: Uint32Array, { width, first, end }: Windows): Terms {
  const { degree, table } = bases;
  const digits = 2 ** (width - 1) + 1;
  const together = table ? end - first : Math.ceil(BUCKETS_TOGETHER / digits);
  const long = positionsFrom(bases, scalars, width);
  const exponents: number[] = [];
  const words = new Uint32Array((table ? 1 : end - first) * width * 2 * degree * WORDS);
  for (let from = first; from < end; from += together) {
    const count = Math.min(together, end - from);
    const sets = table ? 1 : count;
    const buckets = new Buckets(degree, sets * digits);
    for (const i of range(count)) {
      const positions = from + i === 0 ? positionsFrom(bases, scalars, 1) : long;
      distribute(buckets, table ? 0 : i * digits, bases, positions, scalars, from + i, width);
    }
    sumByBits(buckets, sets, width);
    for (const [bit, cell] of buckets.sums().entries()) {
      if (cell === 0) continue;
      buckets.group.write(cell, words, exponents.length * 2 * degree * WORDS);
      exponents.push(table ? bit : from * width + bit);
    }
  }
  return { exponents, words };
}

export function buildTable({ degree, points }: Bases, width: number): Table {
  const group = groupOf(degree);
  const { doubles, cells, point_bytes, firsts, seconds } = group;
  const rows = sharedArray(Float64Array, windowsOf(width) * points.length);
  const step = (BATCH * point_bytes) / 8;
  for (let at = 0; at < points.length; at += step) {
    const batch = points.subarray(at, at + step);
    const count = (8 * batch.length) / point_bytes;
    doubles.set(batch, cells / 8);
    for (const i of range(count)) firsts[i] = seconds[i] = cells + i * point_bytes;
    for (const window of range(windowsOf(width))) {
      for (let bit = 0; window > 0 && bit < width; bit++) group.addPairs(count, true);
      rows.set(doubles.subarray(cells / 8, cells / 8 + batch.length), window * points.length + at);
    }
  }
  return { width, points: rows };
}
