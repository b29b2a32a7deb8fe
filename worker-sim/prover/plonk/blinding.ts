// Implements the blinding that makes a PLONK proof zero-knowledge, as specified in prover.ts. Take care here:
// an incorrectly blinded proof can still pass verification.

import { randomBytes } from "node:crypto";
import { bn254 } from "@noble/curves/bn254.js";
import { bytesToNumberLE } from "@noble/curves/utils.js";
import type { ByWire } from "./key.ts";
import { addToElement, type Column } from "./polynomials.ts";

/**
 * The number of random bytes per blinding factor. Using twice the factor's size keeps the modulo bias below
 * 2^−256.
 */
const RANDOM_BYTES = 64;

const freshFactor = (): bigint => bn254.fields.Fr.create(bytesToNumberLE(randomBytes(RANDOM_BYTES)));

/**
 * Blinds a polynomial by adding X^n − 1 times a polynomial with `count` random coefficients, drawn from the
 * highest degree down. Its values at the gates are unchanged.
 */
export function blind(polynomial: Column, n: number, count: number): void {
  for (let degree = count - 1; degree >= 0; degree--) {
    const factor = freshFactor();
    addToElement(polynomial, n + degree, factor);
    addToElement(polynomial, degree, -factor);
  }
}

/**
 * Blinds the quotient's three parts with two random factors that cancel out, so that low + X^n·middle +
 * X^2n·high is unchanged.
 */
export function blindQuotient([low, middle, high]: ByWire<Column>, n: number): void {
  const [b10, b11] = [freshFactor(), freshFactor()];
  addToElement(low, n, b10);
  addToElement(middle, 0, -b10);
  addToElement(middle, n, b11);
  addToElement(high, 0, -b11);
}
