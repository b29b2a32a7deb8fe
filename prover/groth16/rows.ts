// Classifies and counts a key's rows, based only on its constraints. This file doesn't load the arithmetic
// code, so the pool's main thread can use it.

import { CONSTRAINT, SIDE, SIGNAL, TERM_WORDS } from "./terms.ts";

/** Bit flags that indicate whether a row has terms on side A and on side B. */
export const [HAS_A, HAS_B] = [1, 2];
/**
 * The shift (derivation.ts) makes the derivation take two-thirds longer, so we use it only if it can help in
 * more than this fraction of the nonempty rows.
 */
const SHIFTED_SHARE_MIN = 0.2;

export interface RowCounts {
  /** The number of rows with at least one term. The remaining rows are linear constraints or padding. */
  readonly used: number;
  /** The number of rows with terms on both sides. */
  readonly products: number;
  /** The number of terms on side B. */
  readonly b_terms: number;
  /** Whether the derived points absorb the constant terms of side A (derivation.ts). */
  readonly is_shifted: boolean;
}

/** Returns the flags HAS_A and HAS_B for each row. With `signal`, only the terms of that signal count. */
export function rowKindsOf(terms: Uint32Array, domain: number, signal?: number): Uint8Array {
  const kinds = new Uint8Array(domain);
  for (let at = 0; at < terms.length; at += TERM_WORDS) {
    if (signal !== undefined && terms[at + SIGNAL] !== signal) continue;
    const row = terms[at + CONSTRAINT] ?? 0;
    kinds[row] = (kinds[row] ?? 0) | (terms[at + SIDE] === 0 ? HAS_A : HAS_B);
  }
  return kinds;
}

export function countRows(terms: Uint32Array, domain: number): RowCounts {
  // Signal 0 is the constant 1.
  const [kinds, constants] = [rowKindsOf(terms, domain), rowKindsOf(terms, domain, 0)];
  let [used, products, shiftable, bTerms] = [0, 0, 0, 0];
  for (let row = 0; row < domain; row++) {
    if (kinds[row] !== 0) used++;
    if (kinds[row] !== (HAS_A | HAS_B)) continue;
    products++;
    if (constants[row] === HAS_A) shiftable++;
  }
  for (let at = 0; at < terms.length; at += TERM_WORDS) bTerms += terms[at + SIDE] ?? 0;
  return { used, products, b_terms: bTerms, is_shifted: shiftable > SHIFTED_SHARE_MIN * used };
}
