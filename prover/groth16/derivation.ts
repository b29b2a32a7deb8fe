// Derives the points with which a proof computes its quotient on the domain itself, instead of on a coset.
// The derivation reads only the key, and needs no secret of the ceremony and no witness.
//
// The domain consists of the n powers of w. The polynomials A and B interpolate the two sides a_j and b_j of
// the constraints, C interpolates c_j = a_j·b_j, and the quotient is h = (A·B − C)/(X^n − 1). On the coset of
// g, where g² = w, the divisor is −2. The key's points H therefore commit to any polynomial f of a degree
// below n as
//
//   com(f) = −2·Σ f(g·w^i)·H_i.
//
// The proof needs com(h). On the domain, h is 0/0, so l'Hôpital's rule applies. With the operator θ = X·d/dX,
// which multiplies coefficient k of a polynomial by k,
//
//   n·h(w^j) = a_j·θB(w^j) + b_j·θA(w^j) − θC(w^j).
//
// The last term is linear in the values c_j, so it can move into the points. With the Lagrange polynomials
// L_j of the domain,
//
//   U_j = com(L_j)/n,   Q_j = −com(θL_j)/n,   com(h) = Σ (a_j·θB(w^j) + b_j·θA(w^j))·U_j + Σ c_j·Q_j.
//
// This is the same point as before, for any witness. But C needs no FFT, a row with a_j = b_j = 0 costs
// nothing, and the scalars c_j are small in circuits that work on bits.
//
// The shift. A check such as (s − 1)·s = 0 never has a_j = b_j = 0. If a key has many such rows, the constant
// term a0_j of each a_j moves into the points too, and the scalar of U_j becomes (a_j − a0_j)·θB(w^j) +
// b_j·θA(w^j). What this leaves out is linear in the values b_m:
//
//   Σ_j a0_j·θB(w^j)·U_j = Σ_m b_m·V_m,   V_m = Σ_j a0_j·θL_m(w^j)·U_j.
//
// Each b_m is linear in the witness, so the V_m are added to the key's points C, with the coefficients of the
// matrix B. The result K replaces the points C, and the shift costs a proof nothing.
//
// U and Q take three FFTs of points, and K takes two more. domain-costs.ts estimates that work.

import type { IField } from "@noble/curves/abstract/modular.js";
import { CURVES, perCurve } from "../common/curve-parameters.ts";
import { SCALAR_WORDS } from "../common/limbs.ts";
import type { Bases } from "../common/msm.ts";
import { PointList, PointSums } from "../common/point-list.ts";
import { scale } from "../common/point-scaling.ts";
import { bitReverse, log2, rootOfUnity } from "../common/roots.ts";
import type { CurveName } from "../files/binary-files.ts";
import type { DerivedBases } from "./key.ts";
import { HAS_A, HAS_B, type RowCounts, rowKindsOf } from "./rows.ts";
import { COEFFICIENT, CONSTRAINT, SIDE, SIGNAL, TERM_WORDS } from "./terms.ts";

/** Removes the factor of 2^512 that a zkey applies to each stored coefficient. */
const unscaleOf = perCurve((curve) => CURVES[curve].Fr.inv(CURVES[curve].Fr.create(1n << 512n)));
const TERMS_PER_BATCH = 8_192;

/** The parts of a key from which its points are derived. */
export interface DerivationSource {
  readonly header: { readonly domain: number; readonly witness_size: number };
  readonly terms: SharedArrayBuffer;
  readonly rows: RowCounts;
  readonly bases: { readonly C: Bases; readonly H: Bases };
}

/**
 * Returns the function that gives first·base^k for any k below `count`. It keeps only two tables of about
 * √count numbers.
 */
function powersOf(Fr: IField<bigint>, base: bigint, count: number, first = 1n): (k: number) => bigint {
  const bits = log2(count) >> 1;
  function table(start: bigint, step: bigint, length: number): bigint[] {
    const powers = [start];
    for (let power = start; powers.length < length; powers.push(power)) power = Fr.mul(power, step);
    return powers;
  }
  const lows = table(first, base, 1 << bits);
  const highs = table(1n, Fr.pow(base, 1n << BigInt(bits)), count >> bits);
  return (k) => Fr.mul(lows[k & (lows.length - 1)] ?? 0n, highs[k >> bits] ?? 0n);
}

/** Multiplies the second half of each block of 2·`half` points by the block's twiddle factor. */
function twiddle(points: PointList, half: number, powerOfRoot: (k: number) => bigint): void {
  let factor = 1n;
  scale(points, (i) => {
    if (i % (2 * half) === half) factor = powerOfRoot(bitReverse((i - half) / (2 * half), points.length / 2));
    return i & half ? factor : 1n;
  });
}

/** Replaces each pair of points that are `half` apart with their sum and difference. */
function butterflies(points: PointList, half: number): void {
  const sums = new PointSums(points);
  for (let i = 0; i < points.length; i++) {
    if (i & half) continue;
    sums.makeSpace(2);
    sums.queue(i, i, points, i + half, 1);
    sums.queue(i + half, i, points, i + half, -1);
  }
  sums.flush();
}

/**
 * Computes Σ_i w^(i·k)·points[i] for each k, in place. The result is in bit-reversed order (Cooley and Tukey
 * 1965).
 */
function fft(points: PointList): void {
  const { curve, length } = points;
  const powerOfRoot = powersOf(CURVES[curve].Fr, rootOfUnity(curve, length), length);
  for (let half = length >> 1; half >= 1; half >>= 1) {
    twiddle(points, half, powerOfRoot);
    butterflies(points, half);
  }
}

/** Undoes `fft`, except that it leaves a factor n in the result (Gentleman and Sande 1966). */
function inverseFft(points: PointList): void {
  const { curve, length } = points;
  const { Fr } = CURVES[curve];
  const powerOfRoot = powersOf(Fr, Fr.inv(rootOfUnity(curve, length)), length);
  for (let half = 1; half < length; half <<= 1) {
    butterflies(points, half);
    twiddle(points, half, powerOfRoot);
  }
}

function coefficientOf(curve: CurveName, terms: Uint32Array, at: number): bigint {
  const words = terms.subarray(at + COEFFICIENT, at + COEFFICIENT + SCALAR_WORDS);
  const stored = words.reduceRight((value, word) => (value << 32n) | BigInt(word), 0n);
  return CURVES[curve].Fr.create(stored * unscaleOf(curve));
}

/**
 * For each term, multiplies `source[constraint]` by the term's coefficient, and adds the product to a point
 * in `target`.
 *
 * @param targetOf Returns the index in `target` for the term at offset `at`, or undefined to skip the term.
 */
function addTerms(
  target: PointList,
  source: PointList,
  terms: Uint32Array,
  targetOf: (at: number) => number | undefined,
): void {
  const products = new PointList(source.curve, TERMS_PER_BATCH);
  for (let at = 0; at < terms.length;) {
    const chosen: { readonly to: number; readonly coefficient: bigint }[] = [];
    for (; at < terms.length && chosen.length < TERMS_PER_BATCH; at += TERM_WORDS) {
      const to = targetOf(at);
      if (to === undefined) continue;
      products.copy(chosen.length, source, terms[at + CONSTRAINT] ?? 0);
      chosen.push({ to, coefficient: coefficientOf(source.curve, terms, at) });
    }
    scale(products, (i) => chosen[i]?.coefficient ?? 0n);
    const sums = new PointSums(target);
    for (const [i, { to }] of chosen.entries()) {
      if (sums.isQueued(to)) sums.flush();
      sums.makeSpace(1);
      sums.queue(to, to, products, i, 1);
    }
    sums.flush();
  }
}

/** Computes the points K, which replace C in a shifted key (see the file header). Overwrites `scratch`. */
function deriveShiftedBases(source: DerivationSource, U: PointList, scratch: PointList): Bases {
  const { domain: n, witness_size } = source.header;
  const terms = new Uint32Array(source.terms);
  const { Fr } = CURVES[U.curve];
  const overN = Fr.inv(BigInt(n));
  const V = scratch.clear();
  const isConstantOfA = (at: number) => terms[at + SIDE] === 0 && terms[at + SIGNAL] === 0;
  addTerms(V, U, terms, (at) => (isConstantOfA(at) ? terms[at + CONSTRAINT] : undefined));
  fft(V);
  scale(V, (i) => Fr.mul(BigInt(bitReverse(i, n)), overN));
  inverseFft(V);
  const K = PointList.from(source.bases.C, witness_size);
  addTerms(K, V, terms, (at) => (terms[at + SIDE] === 1 ? terms[at + SIGNAL] : undefined));
  return K.toBases(() => true);
}

/**
 * Computes a key's derived points, which takes minutes for a large key. The result is in shared memory, and
 * omits points whose scalar is always 0.
 */
export function derive(source: DerivationSource): DerivedBases {
  const n = source.header.domain;
  const { curve } = source.bases.H;
  const { Fr } = CURVES[curve];
  const kinds = rowKindsOf(new Uint32Array(source.terms), n);
  // Multiplying point k of the FFT by −2·g^k gives com(X^k). We also divide by n² here: once for the 1/n in
  // the definitions of U and Q, and once to normalize the inverse FFT.
  const monomials = PointList.from(source.bases.H, n);
  fft(monomials);
  const factorOf = powersOf(Fr, rootOfUnity(curve, 2 * n), n, Fr.div(Fr.neg(2n), BigInt(n) ** 2n));
  scale(monomials, (i) => factorOf(bitReverse(i, n)));

  const U = monomials.clone();
  inverseFft(U);
  scale(monomials, (i) => Fr.neg(BigInt(bitReverse(i, n))));
  inverseFft(monomials);
  const Q = monomials.toBases((row) => kinds[row] === (HAS_A | HAS_B));
  const K = source.rows.is_shifted ? { K: deriveShiftedBases(source, U, monomials) } : {};
  return { U: U.toBases((row) => kinds[row] !== 0), Q, ...K };
}
