// Estimates the costs and savings of derived points (derivation.ts), measured in G1 point additions. This
// file doesn't load the arithmetic code, so the pool's main thread can use it.

import { cheapestAdditions, G2_COST, type MsmSize } from "../common/costs.ts";
import { CURVES, type Degree, pointDoubles } from "../common/curve-parameters.ts";
import type { DerivationSource } from "./derivation.ts";
import type { DomainSizes, Groth16Key } from "./key.ts";

/** A scalar multiplication takes 127 doublings, 42 additions, and a table of 8 multiples. */
const MULTIPLICATION_ADDITIONS = 177;
/** One point addition on BN254 takes as long as this many field multiplications in an FFT. */
const ADDITION_MULTIPLICATIONS = 8;
/** Reading a point from the disk and hashing it takes about as long as this many additions. */
const READ_ADDITIONS = 2;

/**
 * Estimates a proof's cost without derived points (`on_coset`) and with them (`on_domain`). The sizes may
 * come from a proof that used either method.
 */
export function proofAdditions(
  { header: { domain }, bases, rows }: Groth16Key,
  msmSizes: readonly MsmSize[],
  { U, Q }: DomainSizes,
): { readonly on_coset: number; readonly on_domain: number } {
  const { curve } = bases.H;
  const cheapest = (size: number, points: number, degree: Degree = 1) =>
    cheapestAdditions(curve, size, points, degree);
  const sizes = Object.fromEntries(msmSizes);
  const witness =
    cheapest(sizes.A ?? 0, bases.A.indexes.length) +
    cheapest(sizes.B ?? 0, bases.B.indexes.length, 2) * G2_COST +
    cheapest(sizes.C ?? sizes.K ?? 0, bases.C.indexes.length);
  // Each polynomial needs two FFTs, plus four multiplications per value in the step between the FFTs.
  const multiplications = domain * (Math.log2(domain) + 4);
  const polynomial = multiplications / (ADDITION_MULTIPLICATIONS * CURVES[curve].additionTime);
  return {
    on_coset: witness + 3 * polynomial + cheapest(domain, domain),
    on_domain: witness + 2 * polynomial + cheapest(U, rows.used) + cheapest(Q, rows.products),
  };
}

/** Returns upper bounds on the work and memory needed to derive a key's points, or to read them from disk. */
export function derivationCosts({ header: { domain, witness_size }, rows, bases }: DerivationSource) {
  const { used, products, b_terms, is_shifted } = rows;
  // Each FFT round multiplies half of the points. Twiddle factors of 1 are free, which saves the equivalent
  // of two rounds.
  const fft = (domain * Math.max(0, Math.log2(domain) - 2)) / 2;
  const multiplications = 3 * fft + domain + (is_shifted ? 2 * fft + domain + b_terms : 0);
  const signals = is_shifted ? witness_size : 0;
  const points = used + products + signals;
  // Each point comes with the index of its scalar.
  const pointBytes = 8 * pointDoubles(bases.H.curve, 1) + 4;
  return {
    derive: {
      additions: MULTIPLICATION_ADDITIONS * multiplications,
      bytes: pointBytes * (points + 2 * domain + signals),
    },
    read: { additions: READ_ADDITIONS * points, bytes: pointBytes * points },
  };
}
