// The grand product of the permutation argument, which is round 2 of the prover.

import type { Domain } from "./fft.ts";
import type { ByWire } from "./key.ts";
import { type Column, emptyColumn, vectorsIn } from "./polynomials.ts";

/** The challenges β and γ, and the factors 1, k1 and k2 that give each wire its own coset of labels. */
export interface Permutation {
  readonly beta: bigint;
  readonly gamma: bigint;
  readonly ks: ByWire<bigint>;
}

/**
 * Returns the values of z at the gates. z(w^i) is the product of numerator/denominator over all gates before
 * gate i.
 *
 * To get by with one division per lane, we compute it as (the numerators before gate i) × (the denominators
 * from gate i onward) / (all denominators). The padding elements after the last gate cancel out in that
 * fraction, and their own results are meaningless.
 */
export function grandProduct(
  { workspace, n, root }: Domain,
  wires: ByWire<Column>,
  sigmas: ByWire<Column>,
  permutation: Permutation,
): Column {
  const { Fr, multiply, add, one, registers, setRegister, load, store, readLanes } = workspace;
  const [product, denominators] = [emptyColumn(n), emptyColumn(n)];
  const quarter = vectorsIn(product);
  const { ks } = permutation;
  const { beta, gamma, beta_x, step, k1, k2, above, below, denominator, wire, factor } = registers({
    beta: permutation.beta,
    gamma: permutation.gamma,
    beta_x: (lane) => permutation.beta * Fr.pow(root, BigInt(lane * quarter)),
    step: root,
    k1: ks[1],
    k2: ks[2],
    above: 1n,
    below: 1n,
    denominator: 0n,
    wire: 0n,
    factor: 0n,
  });
  function addWire(k: 0 | 1 | 2, coset: number, i: number): void {
    add(wire, load(wire, wires[k], i), gamma);
    multiply(factor, beta_x, coset);
    add(factor, factor, wire);
    multiply(above, above, factor);
    multiply(factor, load(factor, sigmas[k], i), beta);
    add(factor, factor, wire);
    multiply(denominator, k === 0 ? one : denominator, factor);
  }
  for (let i = 0; i < quarter; i++, multiply(beta_x, beta_x, step)) {
    store(product, i, above);
    addWire(0, one, i);
    addWire(1, k1, i);
    addWire(2, k2, i);
    store(denominators, i, denominator);
  }
  for (let i = quarter - 1; i >= 0; i--) {
    multiply(below, below, load(denominator, denominators, i));
    store(denominators, i, below);
  }
  // Each lane has accumulated the product over its own quarter only, so we still need to factor in the
  // preceding quarters.
  const productOf = (values: readonly bigint[]) => values.reduce((all, value) => Fr.mul(all, value), 1n);
  const [aboves, belows] = [readLanes(above), readLanes(below)];
  setRegister(factor, (lane) =>
    Fr.div(productOf(aboves.slice(0, lane)), productOf(belows.slice(0, lane + 1))),
  );
  for (let i = 0; i < quarter; i++) {
    multiply(above, load(above, product, i), load(below, denominators, i));
    multiply(above, above, factor);
    store(product, i, above);
  }
  return product;
}
