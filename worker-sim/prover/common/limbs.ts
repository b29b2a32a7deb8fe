// The layout of field elements in memory, and their conversion from and to the 32 little-endian bytes of
// files.
//
// An element has six signed limbs of 44 bits, and each limb is an integer in a double. A vector holds four
// elements, which are its lanes. It stores the lowest limbs of all four, then the next limbs, and so on. So
// the limbs of a lane are 4 doubles apart, while those of an element outside a vector are consecutive.
// field.ts derives the bounds of the limbs.

export const LIMBS = 6;
export const LANES = 4;
export const LIMB_BITS = 44;
export const RADIX = 2 ** LIMB_BITS;
export const NUMBER_BYTES = 8 * LIMBS;
export const VECTOR_BYTES = LANES * NUMBER_BYTES;
/** The number of 32-bit words in a field element, as stored in a file. */
export const WORDS = 8;

export const range = (length: number): number[] => Array.from({ length }, (_, i) => i);

/** Splits a number into signed limbs of 44 bits, the lowest first. Each limb is at most 2^43 in magnitude. */
export function limbsOf(value: bigint): number[] {
  let rest = value;
  return range(LIMBS).map(() => {
    const limb = BigInt.asIntN(LIMB_BITS, rest);
    rest = (rest - limb) >> BigInt(LIMB_BITS);
    return Number(limb);
  });
}

/**
 * Returns the index of a lane's lowest limb in a Float64Array view of the memory. `vector` is the byte
 * address of a vector, which interleaves the limbs of four field elements (its lanes).
 */
export const laneAt = (vector: number, lane: number): number => (vector >> 3) + lane;

export function writeVector(doubles: Float64Array, vector: number, valueIn: (lane: number) => bigint): void {
  for (const lane of range(LANES)) {
    for (const [i, limb] of limbsOf(valueIn(lane)).entries())
      doubles[laneAt(vector, lane) + LANES * i] = limb;
  }
}

/**
 * Wraps an array in a `Buffer`. For shared memory, `Buffer.copy` is faster than `set`, which V8 implements as
 * one atomic access per word.
 */
export const bufferOf = ({ buffer, byteOffset, byteLength }: ArrayBufferView): Buffer =>
  Buffer.from(buffer, byteOffset, byteLength);

/**
 * Whether all limbs of one field element in a SIMD vector are 0. `laneAt` is the index of its lowest limb.
 */
export function isZero(doubles: Float64Array, laneAt: number): boolean {
  for (let i = 0; i < LIMBS; i++) if (doubles[laneAt + LANES * i] !== 0) return false;
  return true;
}

/**
 * Whether the `count` words from index `at` are all 0. By default, these are the words of one field element.
 */
export function isBlank(words: Uint32Array, at: number, count = WORDS): boolean {
  for (let i = at + count - 1; i >= at; i--) if (words[i] !== 0) return false;
  return true;
}

/**
 * Splits the 256-bit number at `words[at]` into six unsigned limbs of 44 bits, and writes them into one lane
 * of a SIMD vector.
 */
export function unpack(doubles: Float64Array, laneAt: number, words: Uint32Array, at: number): void {
  const w1 = words[at + 1] ?? 0;
  const w2 = words[at + 2] ?? 0;
  const w4 = words[at + 4] ?? 0;
  const w5 = words[at + 5] ?? 0;
  const w6 = words[at + 6] ?? 0;
  doubles[laneAt] = (words[at] ?? 0) + (w1 & 0xfff) * 2 ** 32;
  doubles[laneAt + LANES] = (w1 >>> 12) + (w2 & 0xffffff) * 2 ** 20;
  doubles[laneAt + 2 * LANES] = (w2 >>> 24) + (words[at + 3] ?? 0) * 2 ** 8 + (w4 & 0xf) * 2 ** 40;
  doubles[laneAt + 3 * LANES] = (w4 >>> 4) + (w5 & 0xffff) * 2 ** 28;
  doubles[laneAt + 4 * LANES] = (w5 >>> 16) + (w6 & 0xfffffff) * 2 ** 16;
  doubles[laneAt + 5 * LANES] = (w6 >>> 28) + (words[at + 7] ?? 0) * 2 ** 4;
}

/**
 * Writes one field element of a SIMD vector to `words`, reduced to the range 0 to p − 1. The target words
 * must be zeroed. The element must come from a `Field.multiply` without `subtrahends`. That guarantees that
 * it lies between −p and p, and has the same sign as its highest nonzero limb.
 */
export function pack(
  words: Uint32Array,
  at: number,
  doubles: Float64Array,
  laneAt: number,
  modulus: readonly number[],
): void {
  let highest = LIMBS - 1;
  while (highest > 0 && doubles[laneAt + LANES * highest] === 0) highest--;
  const lowest = doubles[laneAt] ?? 0;
  // Fast path for small nonnegative values, which dominate in circuits that operate on bits.
  if (highest === 0 && lowest >= 0) {
    words[at] = lowest;
    words[at + 1] = lowest / 2 ** 32;
    return;
  }
  const multiple = Number((doubles[laneAt + LANES * highest] ?? 0) < 0);
  for (let i = 0, carry = 0; i < LIMBS; i++) {
    const sum = (doubles[laneAt + LANES * i] ?? 0) + multiple * (modulus[i] ?? 0) + carry;
    carry = Math.floor(sum / RADIX);
    const limb = sum - carry * RADIX;
    const word = at + ((LIMB_BITS * i) >> 5);
    const shift = (LIMB_BITS * i) & 31;
    const above = Math.floor((limb * (1 << shift)) / 2 ** 32);
    // A store into a Uint32Array keeps only the lowest 32 bits. A limb spans two words, except that the third
    // limb spans three.
    words[word] = (words[word] ?? 0) | (limb << shift);
    words[word + 1] = above;
    if (shift + LIMB_BITS > 64 && i < LIMBS - 1) words[word + 2] = above / 2 ** 32;
  }
}
