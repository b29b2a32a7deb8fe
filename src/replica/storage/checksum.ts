/**
 * Computes the two checksums of a row. The head checksum covers the table's name and every column except the
 * body, so that we can verify a row's key without reading a large body. The body checksum is seeded with the
 * head checksum, which ties the body to its key.
 *
 * Both are stored on disk, so they must never change.
 */

export type Value = string | number | null;

/**
 * Matches what a lone surrogate can look like. SQLite can't store one, and depending on the runtime, it is
 * read back as one or three replacement characters.
 */
const UNSTORABLE = /[\p{Surrogate}\uFFFD]+/gu;

export function headChecksum(table: string, values: readonly Value[]): number {
  let checksum = murmur3(table, 0);
  for (const value of values)
    checksum = value === null ? murmur3("", ~checksum) : murmur3(storable(String(value)), checksum);
  return checksum;
}

/** Bodies are JSON, which escapes lone surrogates, so SQLite returns them unchanged. */
export function bodyChecksum(head: number, body: string): number {
  return murmur3(body, head);
}

function storable(text: string): string {
  return text.isWellFormed() && !text.includes("\uFFFD") ? text : text.replace(UNSTORABLE, "\uFFFD");
}

/**
 * The 32-bit MurmurHash3 of a string's UTF-16LE encoding, as a signed integer. Each step is reversible, so
 * replacing one character always changes the result. Workers have no synchronous CRC, and hashing the code
 * units directly saves encoding the string.
 */
export function murmur3(text: string, seed: number): number {
  const { length } = text;
  let hash = seed | 0;
  let at = 0;
  for (; at + 1 < length; at += 2) {
    hash ^= scramble(text.charCodeAt(at) | (text.charCodeAt(at + 1) << 16));
    hash = (Math.imul((hash << 13) | (hash >>> 19), 5) + 0xe6546b64) | 0;
  }
  if (at < length) hash ^= scramble(text.charCodeAt(at));
  hash ^= 2 * length;
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}

function scramble(word: number): number {
  const mixed = Math.imul(word, 0xcc9e2d51);
  return Math.imul((mixed << 15) | (mixed >>> 17), 0x1b873593);
}
