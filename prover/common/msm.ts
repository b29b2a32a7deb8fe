// Multi-scalar multiplication (MSM) by Pippenger's bucket method (Bernstein, Doumen, Lange and Oosterwijk
// 2012, section 4).
//
// A scalar is cut into windows of `width` bits. Its digits are signed by Booth's recoding, which needs no
// carry from the window below. Each point is added to the bucket of its digit. A precomputation holds each
// point times the power of 2 of each window, so that all windows share one set of buckets, and can be wider.
// The running time depends on the scalars, as in snarkjs and rapidsnark.

import type { CurveName } from "../files/binary-files.ts";
import { Buckets, groupOf } from "./buckets.ts";
import { windowsOf } from "./costs.ts";
import { BATCH } from "./curve.ts";
import { CURVES, type Degree, pointDoubles, pointWords } from "./curve-parameters.ts";
import { bufferOf, FORMAT_384, range, SCALAR_WORDS } from "./limbs.ts";
import { sumOf, type Term } from "./mcl-calls.ts";

/**
 * The approximate total number of buckets when several narrow windows are processed together. Bucket
 * accumulation and reduction both end with nearly empty batches of additions, and each batch costs a field
 * inversion. Processing windows together lets them share those batches.
 */
const BUCKETS_TOGETHER = 2 ** 14;
/**
 * How many points we copy into a contiguous buffer at a time for a sparse MSM. If most scalars fit in the
 * first window, the higher windows need only the remaining points, and copying those lets each window read
 * them sequentially.
 */
const SELECTION_MAX = 4_096;
/** How many scalars we read to estimate an MSM's size. */
const SAMPLE_MAX = 4_096;
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2;

/** The points of an MSM, multiplied in advance by 2^(window·width) for each window. */
export interface Precomputation {
  readonly width: number;
  /** The multiples of all points for window 0, then those for window 1, and so on. */
  readonly points: Float64Array;
}

/**
 * The points of one section of a key, without those at infinity. The arrays are shared between threads, and
 * never change.
 */
export interface Bases {
  readonly curve: CurveName;
  readonly degree: Degree;
  readonly points: Float64Array;
  /** The index of each point's scalar. */
  readonly indexes: Uint32Array;
  readonly precomputation?: Precomputation | undefined;
}

/** The half-open index range [first, end). */
interface Span {
  readonly first: number;
  readonly end: number;
}

/**
 * A unit of work for one thread: a range of an MSM's Pippenger windows, over a range of its points. `width`
 * is the number of bits in a window. If the points are precomputed, it must equal the width of the
 * precomputation.
 */
export interface MsmPart {
  readonly width: number;
  readonly windows: Span;
  readonly points: Span;
  /**
   * Whether most scalars are small, such as 0 or 1, so that the higher windows should skip them. This changes
   * only the speed.
   */
  readonly is_sparse: boolean;
}

export function sharedArray<View>(
  Type: { new (buffer: SharedArrayBuffer): View; readonly BYTES_PER_ELEMENT: number },
  length: number,
): View {
  return new Type(new SharedArrayBuffer(length * Type.BYTES_PER_ELEMENT));
}

/**
 * Returns the number of buckets in a window. We use a shift because `**` would make V8 compute every bucket
 * index in floating point.
 */
const setSizeOf = (width: number): number => (1 << (width - 1)) + 1;

/** Returns a scalar's bit length, excluding leading sign bits. */
function bitLength(scalars: Uint32Array, index: number): number {
  let word = SCALAR_WORDS - 1;
  const sign = (scalars[SCALAR_WORDS * index + word] ?? 0) >> 31;
  while (word > 0 && ((scalars[SCALAR_WORDS * index + word] ?? 0) ^ sign) === 0) word--;
  return 32 * word + 32 - Math.clz32((scalars[SCALAR_WORDS * index + word] ?? 0) ^ sign);
}

/**
 * Estimates the MSM's effective size, which is the total bit length of its scalars divided by that of one
 * full-length scalar. The size affects only speed, so a sample is enough for a large MSM.
 */
export function msmSizeOf({ curve, indexes }: Bases, scalars: Uint32Array): number {
  const { length } = indexes;
  const count = Math.min(length, SAMPLE_MAX);
  let bits = 0;
  for (let i = 0; i < count; i++) {
    // A regular stride could hit the same signal in each of a circuit's repeated components.
    const position = count === length ? i : Math.floor(((i * GOLDEN_RATIO) % 1) * length);
    bits += bitLength(scalars, indexes[position] ?? 0);
  }
  return (bits / CURVES[curve].bits) * (length / Math.max(1, count));
}

/** For each point of the current batch, the signed digit of its scalar in the current window. */
const digits = new Int32Array(BATCH);
/** Holds copies of up to SELECTION_MAX points of any group, with the indexes of their scalars. */
const selection = {
  points: new Float64Array(SELECTION_MAX * 4 * FORMAT_384.limbs),
  indexes: new Uint32Array(SELECTION_MAX),
};

/**
 * Writes the signed (Booth) digits of one window into `digits`, for the `count` scalars listed from
 * `indexes[first]`. A digit is the value of the window's bits, plus the bit below them, less 2^width if the
 * window's highest bit is set. So it lies between −2^(width − 1) and 2^(width − 1).
 */
function readDigits(
  scalars: Uint32Array,
  indexes: Uint32Array,
  first: number,
  count: number,
  window: number,
  width: number,
): void {
  const below = window * width - 1;
  const word = below >> 5;
  const shift = below & 31;
  // Keep both loads unconditional, so that V8 can hoist its array checks out of the loop.
  const [lowWord, highWord] = [Math.max(word, 0), Math.min(word + 1, SCALAR_WORDS - 1)];
  const lowMask = word < 0 ? 0 : -1;
  const signShift = word === SCALAR_WORDS - 1 ? 31 : 0;
  for (let i = 0; i < count; i++) {
    const at = SCALAR_WORDS * (indexes[first + i] ?? 0);
    const low = (scalars[at + lowWord] ?? 0) & lowMask;
    const high = (scalars[at + highWord] ?? 0) >> signShift;
    const bits = (low >>> shift) | ((high << 1) << (31 - shift));
    digits[i] = (((bits << (31 - width)) >> (31 - width)) + 1) >> 1;
  }
}

/** Adds each point to the bucket of its digit in one window. The bucket of the digit d is `base` + |d|. */
function distribute(
  buckets: Buckets,
  base: number,
  { indexes, points }: Bases,
  scalars: Uint32Array,
  window: number,
  width: number,
): void {
  const { point_bytes } = buckets.group;
  const [source, inbox] = [bufferOf(points), bufferOf(buckets.inbox(BATCH))];
  for (let first = 0; first < indexes.length;) {
    const count = Math.min(buckets.room, indexes.length - first);
    readDigits(scalars, indexes, first, count, window, width);
    source.copy(inbox, 0, first * point_bytes, (first + count) * point_bytes);
    buckets.addInbox(count, digits, base);
    first += count;
  }
}

/**
 * The bucket reduction, for `sets` independent sets of Pippenger buckets. It replaces each set by `width`
 * buckets, of which bucket b is the sum of the old buckets whose digit has bit b set. The result of the set
 * is then the sum of 2^b times bucket b. The old buckets are first summed by the low half and by the high
 * half of their digit's bits, so that each takes only two additions.
 */
function reduceBuckets(buckets: Buckets, sets: number, width: number): void {
  const [setSize, lowBits] = [setSizeOf(width), width >> 1];
  const lows = 1 << lowBits;
  const halves = lows + (setSize >> lowBits) + 1;
  const byDigit = buckets.regroup(sets * halves);
  for (let set = 0; set < sets; set++) {
    for (let digit = 1; digit < setSize; digit++) {
      const sum = byDigit[set * setSize + digit] ?? 0;
      if (sum === 0) continue;
      const low = digit & (lows - 1);
      if (low > 0) buckets.add(set * halves + low, sum);
      if (digit >= lows) buckets.add(set * halves + lows + (digit >> lowBits), sum);
    }
  }
  const byHalf = buckets.regroup(sets * width);
  for (let set = 0; set < sets; set++) {
    for (let half = 0; half < halves; half++) {
      const sum = byHalf[set * halves + half] ?? 0;
      if (sum === 0) continue;
      const value = half < lows ? half : (half - lows) << lowBits;
      for (let bit = 0; bit < width; bit++) if ((value >> bit) & 1) buckets.add(set * width + bit, sum);
    }
  }
}

/**
 * Returns the points in the range [first, end), or their precomputed multiples for this window if there are
 * any.
 */
function basesOf(
  { curve, degree, indexes, points, precomputation }: Bases,
  { first, end }: Span,
  window: number,
): Bases {
  const size = pointDoubles(curve, degree);
  const row = precomputation?.points.subarray(window * points.length) ?? points;
  return {
    curve,
    degree,
    indexes: indexes.subarray(first, end),
    points: row.subarray(first * size, end * size),
  };
}

/** Returns copies of the points at `positions`, which are valid until the next call. */
function select({ curve, degree, indexes, points }: Bases, positions: Uint32Array): Bases {
  const size = pointDoubles(curve, degree);
  const copies = selection.points;
  for (let i = 0; i < positions.length; i++) {
    const position = positions[i] ?? 0;
    selection.indexes[i] = indexes[position] ?? 0;
    for (let j = 0; j < size; j++) copies[i * size + j] = points[position * size + j] ?? 0;
  }
  return { curve, degree, points: copies, indexes: selection.indexes.subarray(0, positions.length) };
}

/**
 * Returns the positions in `indexes` of the scalars that have a nonzero signed digit above the first window
 * of `width` bits.
 */
function longPositions(indexes: Uint32Array, scalars: Uint32Array, width: number): Uint32Array {
  const positions = new Uint32Array(indexes.length);
  let count = 0;
  for (let i = 0; i < indexes.length; i++)
    if (bitLength(scalars, indexes[i] ?? 0) >= width) positions[count++] = i;
  return positions.subarray(0, count);
}

/**
 * Runs Pippenger's method on the windows and points in `part`.
 *
 * @param scalars Eight 32-bit words per scalar, in two's complement. Each must be smaller in magnitude
 *   than the order of the scalar field.
 */
export function computeMsmPart(bases: Bases, scalars: Uint32Array, part: MsmPart): Term {
  const { curve, degree, precomputation } = bases;
  const { width, windows, points } = part;
  const setSize = setSizeOf(width);
  const together = precomputation ? windows.end - windows.first : Math.ceil(BUCKETS_TOGETHER / setSize);
  const long = part.is_sparse
    ? longPositions(basesOf(bases, points, 0).indexes, scalars, width)
    : new Uint32Array();
  const bitSums: Term[] = [];
  for (let first = windows.first; first < windows.end; first += together) {
    const count = Math.min(together, windows.end - first);
    const sets = precomputation ? 1 : count;
    const buckets = new Buckets(groupOf(curve, degree), sets * setSize);
    const add = (slice: Bases, window: number) =>
      distribute(buckets, precomputation ? 0 : (window - first) * setSize, slice, scalars, window, width);
    const allWindows = range(count).map((i) => first + i);
    const sparseWindows = allWindows.filter((window) => part.is_sparse && window > 0);
    for (const window of allWindows)
      if (!sparseWindows.includes(window)) add(basesOf(bases, points, window), window);
    for (let at = 0; at < long.length; at += SELECTION_MAX) {
      let selected: Bases | undefined;
      for (const window of sparseWindows) {
        // Reuse the copied points for all windows, unless they are precomputed. In that case, each window has
        // its own multiples, which we must copy separately.
        if (selected === undefined || precomputation)
          selected = select(basesOf(bases, points, window), long.subarray(at, at + SELECTION_MAX));
        add(selected, window);
      }
    }
    reduceBuckets(buckets, sets, width);
    for (const [bit, cell] of buckets.sums().entries()) {
      if (cell === 0) continue;
      const point = new Uint32Array(pointWords(curve, degree));
      buckets.group.write(cell, point, 0);
      bitSums.push({ exponent: (first - windows.first) * width + bit, point });
    }
  }
  // Precomputed points already include their window's power of 2.
  return { exponent: precomputation ? 0 : windows.first * width, point: sumOf(curve, degree, bitSums) };
}

export function precompute({ curve, degree, points }: Bases, width: number): Precomputation {
  const group = groupOf(curve, degree);
  const { doubles, cells, point_bytes, firsts, seconds } = group;
  group.signs.fill(1);
  const rows = sharedArray(Float64Array, windowsOf(curve, width) * points.length);
  const step = (BATCH * point_bytes) / 8;
  for (let at = 0; at < points.length; at += step) {
    const batch = points.subarray(at, at + step);
    const count = (8 * batch.length) / point_bytes;
    doubles.set(batch, cells / 8);
    for (const i of range(count)) firsts[i] = seconds[i] = cells + i * point_bytes;
    for (const window of range(windowsOf(curve, width))) {
      for (let bit = 0; window > 0 && bit < width; bit++) group.addPairs(count, true);
      rows.set(doubles.subarray(cells / 8, cells / 8 + batch.length), window * points.length + at);
    }
  }
  return { width, points: rows };
}
