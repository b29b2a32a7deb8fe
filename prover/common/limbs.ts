// The layout of field elements in memory, and their conversion from and to the little-endian bytes of files.
//
// An element has signed limbs of 44 bits, and each limb is an integer in a double. The base field of
// BLS12-381 needs nine limbs, and the other fields need six. A vector holds four elements, which are its
// lanes. It stores the lowest limbs of all four, then the next limbs, and so on. So the limbs of a lane are 4
// doubles apart, while those of an element outside a vector are consecutive. bounds.ts derives the bounds of
// the limbs.

export const LANES = 4;
export const LIMB_BITS = 44;
export const RADIX = 2 ** LIMB_BITS;

/** The representation of one field's elements. */
export interface Format {
  readonly limbs: number;
  /** The number of 32-bit words in an element, as stored in a file. */
  readonly words: number;
  /** The size of an element outside a vector. */
  readonly numberBytes: number;
  readonly vectorBytes: number;
  /** A number x in Montgomery form is x·R modulo p. */
  readonly R: bigint;
  /** Multiplying by this constant converts from the Montgomery form of key files, which is x·2^(32·words). */
  readonly fromFile: bigint;
  /** Splits the number at `words[at]` into unsigned limbs, and writes them into one lane of a vector. */
  readonly unpack: typeof unpack;
}

const wordsIn = (limbs: number): number => (LIMB_BITS * limbs) >> 5;

function formatOf(limbs: number, unpack: Format["unpack"]): Format {
  const [words, R] = [wordsIn(limbs), 1n << BigInt(limbs * LIMB_BITS)];
  const fromFile = (R * R) >> BigInt(32 * words);
  return { limbs, words, numberBytes: 8 * limbs, vectorBytes: 8 * LANES * limbs, R, fromFile, unpack };
}

export const FORMAT_256: Format = formatOf(6, unpack);
export const FORMAT_384: Format = formatOf(9, unpack384);

/** The scalar fields of both curves have the same format. */
export const SCALAR_FORMAT: Format = FORMAT_256;
export const SCALAR_LIMBS: number = SCALAR_FORMAT.limbs;
export const SCALAR_WORDS: number = SCALAR_FORMAT.words;
export const SCALAR_VECTOR_BYTES: number = SCALAR_FORMAT.vectorBytes;
export const SCALAR_R: bigint = SCALAR_FORMAT.R;

export const range = (length: number): number[] => Array.from({ length }, (_, i) => i);

/** Splits a number into signed limbs of 44 bits, the lowest first. Each limb is at most 2^43 in magnitude. */
export function limbsOf(value: bigint, limbs: number): number[] {
  let rest = value;
  return range(limbs).map(() => {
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

export function writeVector(
  doubles: Float64Array,
  vector: number,
  valueIn: (lane: number) => bigint,
  limbs = SCALAR_LIMBS,
): void {
  for (const lane of range(LANES)) {
    for (const [i, limb] of limbsOf(valueIn(lane), limbs).entries())
      doubles[laneAt(vector, lane) + LANES * i] = limb;
  }
}

/**
 * Wraps an array in a `Buffer`. For shared memory, `Buffer.copy` is faster than `set`, which V8 implements as
 * one atomic access per word.
 */
export const bufferOf = ({ buffer, byteOffset, byteLength }: ArrayBufferView): Buffer =>
  Buffer.from(buffer, byteOffset, byteLength);

export const bytesOf = (words: Uint32Array, at = 0, count = words.length): Uint8Array =>
  new Uint8Array(words.buffer, words.byteOffset + 4 * at, 4 * count);

/**
 * Whether all limbs of one field element in a SIMD vector are 0. `laneAt` is the index of its lowest limb.
 */
export function isZero(doubles: Float64Array, laneAt: number, limbs: number): boolean {
  for (let i = 0; i < limbs; i++) if (doubles[laneAt + LANES * i] !== 0) return false;
  return true;
}

/**
 * Whether the `count` words from index `at` are all 0. By default, these are the words of one scalar.
 */
export function isBlank(words: Uint32Array, at: number, count = SCALAR_WORDS): boolean {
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

/** Like `unpack`, for a 384-bit number and nine limbs. */
function unpack384(doubles: Float64Array, laneAt: number, words: Uint32Array, at: number): void {
  unpack(doubles, laneAt, words, at);
  const w8 = words[at + 8] ?? 0;
  const w9 = words[at + 9] ?? 0;
  doubles[laneAt + 5 * LANES] = (doubles[laneAt + 5 * LANES] ?? 0) + (w8 & 0xff) * 2 ** 36;
  doubles[laneAt + 6 * LANES] = (w8 >>> 8) + (w9 & 0xfffff) * 2 ** 24;
  doubles[laneAt + 7 * LANES] = (w9 >>> 20) + (words[at + 10] ?? 0) * 2 ** 12;
  doubles[laneAt + 8 * LANES] = words[at + 11] ?? 0;
}

/**
 * Writes one field element of a SIMD vector to `words`, reduced to the range 0 to p − 1. The target words
 * must be zeroed. The element must be packable (bounds.ts), which guarantees that it lies between −p and p,
 * and has the same sign as its highest nonzero limb.
 *
 * @param modulus All limbs of p.
 */
export function pack(
  words: Uint32Array,
  at: number,
  doubles: Float64Array,
  laneAt: number,
  modulus: readonly number[],
): void {
  const limbs = modulus.length;
  let highest = limbs - 1;
  while (highest > 0 && doubles[laneAt + LANES * highest] === 0) highest--;
  const lowest = doubles[laneAt] ?? 0;
  // Fast path for small nonnegative values, which dominate in circuits that operate on bits.
  if (highest === 0 && lowest >= 0) {
    words[at] = lowest;
    words[at + 1] = lowest / 2 ** 32;
    return;
  }
  const multiple = Number((doubles[laneAt + LANES * highest] ?? 0) < 0);
  const end = at + wordsIn(limbs);
  for (let i = 0, carry = 0; i < limbs; i++) {
    const sum = (doubles[laneAt + LANES * i] ?? 0) + multiple * (modulus[i] ?? 0) + carry;
    carry = Math.floor(sum / RADIX);
    const limb = sum - carry * RADIX;
    const word = at + ((LIMB_BITS * i) >> 5);
    const shift = (LIMB_BITS * i) & 31;
    const above = Math.floor((limb * (1 << shift)) / 2 ** 32);
    // A store into a Uint32Array keeps only the lowest 32 bits. A limb spans two or three words, but the
    // top limb is cut off at the end of the element.
    words[word] = (words[word] ?? 0) | (limb << shift);
    if (word + 1 < end) words[word + 1] = above;
    if (shift + LIMB_BITS > 64 && word + 2 < end) words[word + 2] = above / 2 ** 32;
  }
}
