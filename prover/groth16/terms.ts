// The terms of a key's constraints, which are the entries of the sparse matrices A and B that are not 0.
//
// Threads evaluate the constraints in chunks. A key may list its terms in any order, so they are grouped by
// chunk when it is loaded.

import { SCALAR_WORDS } from "../common/limbs.ts";

/**
 * The offsets of a term's fields, in 32-bit words: its matrix (0 for A, 1 for B), its constraint, its signal,
 * and its coefficient times 2^512.
 */
export const [SIDE, CONSTRAINT, SIGNAL, COEFFICIENT] = [0, 1, 2, 3];
export const TERM_WORDS = COEFFICIENT + SCALAR_WORDS;

const CHUNK_BITS = 9;
export const CHUNK_CONSTRAINTS = 1 << CHUNK_BITS;

export const chunksOf = (domain: number): number => Math.ceil(domain / CHUNK_CONSTRAINTS);

const chunkOf = (terms: Uint32Array, term: number): number =>
  (terms[term * TERM_WORDS + CONSTRAINT] ?? 0) >> CHUNK_BITS;

/**
 * Sorts the terms by chunk, which is a range of CHUNK_CONSTRAINTS constraints, with an in-place counting sort
 * (McIlroy, Bostic and McIlroy 1993). It moves nothing in a key made by snarkjs, whose terms are already in
 * order.
 */
export function groupByChunk(terms: Uint32Array, domain: number): void {
  const count = terms.length / TERM_WORDS;
  const ends = new Int32Array(chunksOf(domain));
  for (let term = 0; term < count; term++) {
    const chunk = chunkOf(terms, term);
    ends[chunk] = (ends[chunk] ?? 0) + 1;
  }
  // For each chunk, the first position that isn't yet known to hold one of its terms.
  const next = new Int32Array(ends.length);
  for (let chunk = 1; chunk < ends.length; chunk++) {
    next[chunk] = ends[chunk - 1] ?? 0;
    ends[chunk] = (ends[chunk] ?? 0) + (ends[chunk - 1] ?? 0);
  }
  for (const [chunk, end] of ends.entries()) {
    for (let term = next[chunk] ?? 0; term < end; term = next[chunk] ?? 0) {
      const home = chunkOf(terms, term);
      const position = next[home] ?? 0;
      next[home] = position + 1;
      if (position !== term) swap(terms, term * TERM_WORDS, position * TERM_WORDS);
    }
  }
}

function swap(terms: Uint32Array, a: number, b: number): void {
  for (let i = 0; i < TERM_WORDS; i++) {
    const word = terms[a + i] ?? 0;
    terms[a + i] = terms[b + i] ?? 0;
    terms[b + i] = word;
  }
}

/**
 * Finds the terms of one chunk of consecutive constraints by binary search. `groupByChunk` must have sorted
 * the terms.
 */
export function termsOfChunk(terms: Uint32Array, chunk: number): Uint32Array {
  function startOf(wanted: number): number {
    let [low, high] = [0, terms.length / TERM_WORDS];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (chunkOf(terms, middle) < wanted) low = middle + 1;
      else high = middle;
    }
    return low * TERM_WORDS;
  }
  return terms.subarray(startOf(chunk), startOf(chunk + 1));
}
