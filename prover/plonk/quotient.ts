// The quotient t(X) of round 3: the combined constraints, divided by X^n − 1.
//
// t has 3n + 6 coefficients, so its 4n values on the cosets determine it. On the coset of lane j, X^n has the
// constant value c[j]. An inverse FFT of that lane therefore gives the numerator modulo X^n − c[j], whose
// coefficient i is (c[j] − 1)·(the sum over k of t[i + k·n]·c[j]^k). The four c[j] differ by the fourth roots
// of unity, so a DFT across the lanes separates the four t[i + k·n].
//
// The numerator's terms qC(X) + PI(X) have a degree below n. They are added after the inverse FFT, as
// coefficients, and need no FFT.

import { LANES, laneAt } from "../common/limbs.ts";
import { type Domain, inverseFft } from "./fft.ts";
import { type ByWire, byWire, type PlonkKey } from "./key.ts";
import type { Permutation } from "./permutation.ts";
import { type Column, type Cosets, cellOf, cosetShifts, emptyColumn } from "./polynomials.ts";
import { copyElement } from "./workspace.ts";

export interface QuotientInput extends Permutation {
  readonly alpha: bigint;
  /** The blinded wire polynomials. `quotient` overwrites the first one, which it uses as scratch space. */
  readonly wires: ByWire<Cosets>;
  /** The blinded grand product. */
  readonly z: Cosets;
  /** The coefficients of −PI(X). */
  readonly inputs: Column;
}

/** The highest part of t has n + EXCESS coefficients. */
const EXCESS = 6;

/** Writes the numerator's values, without qC and PI, into `out`. No sum in here has a weight above 3. */
function evaluateNumerator(domain: Domain, key: PlonkKey, input: QuotientInput, out: Cosets): void {
  const { workspace, n, root } = domain;
  const { multiply, multiplyTwo, add, subtract, one, registers, load, store } = workspace;
  const { wires, z, ks } = input;
  const [qm, ql, qr, qo] = key.selector_cosets;
  const shift = cosetShifts(domain);
  const { alpha, beta, gamma, step, label_a, label_b, label_c, a, b, c, above, below, sum, t, u } = registers(
    {
      alpha: input.alpha,
      beta: input.beta,
      gamma: input.gamma,
      step: root,
      // These are β·k·X for each wire.
      label_a: (lane) => input.beta * ks[0] * shift(lane),
      label_b: (lane) => input.beta * ks[1] * shift(lane),
      label_c: (lane) => input.beta * ks[2] * shift(lane),
      a: 0n,
      b: 0n,
      c: 0n,
      above: 0n,
      below: 0n,
      sum: 0n,
      t: 0n,
      u: 0n,
    },
  );
  function addWire(wire: number, label: number, sigma: Cosets, i: number): void {
    add(t, wire, gamma);
    add(u, t, label);
    multiply(above, above, u);
    multiply(u, load(u, sigma, i), beta);
    add(u, u, t);
    multiply(below, below, u);
    multiply(label, label, step);
  }
  for (let i = 0; i < n; i++) {
    load(above, z, i);
    load(below, z, (i + 1) & (n - 1));
    // (z − 1)·L1
    subtract(sum, above, one);
    multiply(sum, sum, load(t, key.first_lagrange, i));
    // z(X)·∏(wire + β·k·X + γ) − z(w·X)·∏(wire + β·Sσ + γ)
    addWire(load(a, wires[0], i), label_a, key.sigma_cosets[0], i);
    addWire(load(b, wires[1], i), label_b, key.sigma_cosets[1], i);
    addWire(load(c, wires[2], i), label_c, key.sigma_cosets[2], i);
    multiply(sum, sum, alpha);
    add(sum, sum, above);
    subtract(sum, sum, below);
    // (qM·b + qL)·a + qR·b + qO·c
    multiplyTwo(sum, sum, alpha, load(t, qo, i), c);
    multiply(t, load(t, qm, i), b);
    add(t, t, load(u, ql, i));
    multiplyTwo(t, t, a, load(u, qr, i), b);
    add(sum, sum, t);
    store(out, i, sum);
  }
}

/** Turns the inverse FFTs of the numerator into the parts of t, which have weight 2. */
function separate(domain: Domain, remainders: Cosets, qc: Column, inputs: Column): ByWire<Column> {
  const { workspace, n } = domain;
  const { Fr, doubles, multiply, multiplyTwo, add, subtract, rotate, registers, load, broadcast } = workspace;
  const shift = cosetShifts(domain);
  /** Returns, for lane k, the factor by which lane k + d contributes to t[i + k·n]. */
  const factors = (d: number) => (k: number) => {
    const c = Fr.pow(shift((k + d) % LANES), BigInt(n));
    return Fr.inv(Fr.create(BigInt(LANES) * (c - 1n) * Fr.pow(c, BigInt(k))));
  };
  const { f0, f1, f2, f3, unshift, step, t, u, sum } = registers({
    f0: factors(0),
    f1: factors(1),
    f2: factors(2),
    f3: factors(3),
    // The inverse FFT ignores the shift, and so leaves coefficient i multiplied by shift^i.
    unshift: 1n,
    step: (lane) => Fr.inv(shift(lane)),
    t: 0n,
    u: 0n,
    sum: 0n,
  });
  const parts = byWire(() => emptyColumn(n));
  const [low, middle, high] = parts;
  for (let i = 0; i < n; i++, multiply(unshift, unshift, step)) {
    const cell = cellOf(low, i);
    multiply(t, load(t, remainders, i), unshift);
    add(t, t, broadcast(u, qc, cell));
    subtract(t, t, broadcast(u, inputs, cell));
    rotate(u, t);
    multiplyTwo(sum, t, f0, u, f1);
    rotate(t, u);
    rotate(u, t);
    multiplyTwo(t, t, f2, u, f3);
    add(sum, sum, t);
    copyElement(low, cell, doubles, laneAt(sum, 0));
    copyElement(middle, cell, doubles, laneAt(sum, 1));
    copyElement(high, cell, doubles, laneAt(sum, 2));
    // For a correct witness, the remaining coefficients are 0. For a wrong one, dropping them yields an
    // invalid proof.
    if (i < EXCESS) copyElement(high, cellOf(high, n + i), doubles, laneAt(sum, 3));
  }
  return parts;
}

/** Returns the low, middle and high part of t, with n, n and n + 6 coefficients. They are not blinded yet. */
export function quotient(domain: Domain, key: PlonkKey, input: QuotientInput): ByWire<Column> {
  const { load, store } = domain.workspace;
  const [values] = input.wires;
  evaluateNumerator(domain, key, input, values);
  inverseFft(
    domain,
    (i, register) => load(register, values, i),
    (i, register) => store(values, i, register),
  );
  return separate(domain, values, key.selectors[4], input.inputs);
}
