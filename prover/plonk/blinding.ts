// Implements the blinding that makes a PLONK proof zero-knowledge, as specified in prover.ts. Take care here:
// an incorrectly blinded proof can still pass verification.

import { randomBytes } from "node:crypto";
import { bytesToNumberLE } from "@noble/curves/utils.js";
import type { Domain } from "./fft.ts";
import type { ByWire } from "./key.ts";
import { addToElement, type Column } from "./polynomials.ts";
import type { Workspace } from "./workspace.ts";

/**
 * The number of random bytes per blinding factor. Using twice the factor's size keeps the modulo bias below
 * 2^−256.
 */
const RANDOM_BYTES = 64;

const freshFactor = ({ Fr }: Workspace): bigint => Fr.create(bytesToNumberLE(randomBytes(RANDOM_BYTES)));

/**
 * Blinds a polynomial by adding X^n − 1 times a polynomial with `count` random coefficients, drawn from the
 * highest degree down. Its values at the gates are unchanged.
 */
export function blind({ workspace, n }: Domain, polynomial: Column, count: number): void {
  for (let degree = count - 1; degree >= 0; degree--) {
    const factor = freshFactor(workspace);
    addToElement(workspace, polynomial, n + degree, factor);
    addToElement(workspace, polynomial, degree, -factor);
  }
}

/**
 * Blinds the quotient's three parts with two random factors that cancel out, so that low + X^n·middle +
 * X^2n·high is unchanged.
 */
export function blindQuotient({ workspace, n }: Domain, [low, middle, high]: ByWire<Column>): void {
  const [b10, b11] = [freshFactor(workspace), freshFactor(workspace)];
  addToElement(workspace, low, n, b10);
  addToElement(workspace, middle, 0, -b10);
  addToElement(workspace, middle, n, b11);
  addToElement(workspace, high, 0, -b11);
}
