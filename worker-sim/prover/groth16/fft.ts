// Takes three polynomials from their values at the powers of w, a root of unity of the order n, to those at g times these, g² = w.
//
// That is an inverse FFT, a factor g^i for each coefficient, and an FFT (Cooley and Tukey 1965). Vector s has the values 4s to
// 4s + 3, so the lanes run four FFTs of the length n/4 with the same factors. One step in the middle does all that crosses lanes:
// if Y_l[k] is the result of lane l at the frequency k, then lane j goes on with
//
//   Z_j[k] = sum over l of c(j − l) · g^(k·e) · Y_l[k],   e = 1 + 2(j − l),   c(j − l) = (sum over t < 4 of g^(e·t·n/4)) / n.
//
// A domain of one or two values uses only so many lanes.
//
// Weights (field.ts): each round of butterflies adds 1. The middle step has four products, so its input may have the weight 21.
// That allows 20 rounds, which is the reason for DOMAIN_MAX.

import { bn254 } from "@noble/curves/bn254.js";
import { type Field, R } from "./field.ts";
import { type Instance, plus } from "./generator.ts";
import { LANES, range, VECTOR_BYTES, writeVector } from "./limbs.ts";

/** A row has one vector of each polynomial. */
export const ROW_BYTES = 3 * VECTOR_BYTES;
/** The roots of unity of snarkjs's keys are powers of this number. */
const NON_RESIDUE = 5n;

const { Fr } = bn254.fields;
const V = VECTOR_BYTES;

export const rowsOf = (domain: number): number => Math.ceil(domain / LANES);
/** The memory for the rows, then the factors of the butterflies, and one spare row. */
export const fftBytes = (domain: number): number => rowsOf(domain) * (ROW_BYTES + V / 2) + ROW_BYTES;

/** Reverses the bits of an index below `count`, which is a power of 2. */
export function reversed(index: number, count: number): number {
  let result = 0;
  for (let bit = 1; bit < count; bit <<= 1) result = (result << 1) | Number((index & bit) !== 0);
  return result;
}

/** Defines the routines, and returns the function that runs them. Its input has weight 1, and its rows end in `reversed` order. */
export function defineShift(field: Field): (instance: Instance, rows: number, domain: number) => void {
  const { generator } = field;
  // Vector d of `factors` is for the lanes that are d further on.
  const [factors, steps, rotated] = [field.reserve(LANES), field.reserve(LANES), field.reserve(LANES)];
  generator.define("scale", (out, a, b) => field.multiply(out, [[a, b]]));
  generator.define("butterflies", (first, distance, factor) =>
    generator.loop(first, plus(first, distance), V, (x) =>
      field.butterfly(x, generator.keepAddress(plus(x, distance)), factor),
    ),
  );
  generator.define("cross", (row) => {
    generator.loop(row, plus(row, ROW_BYTES), V, (vector) => {
      const input = (d: number) => (d === 0 ? vector : rotated + d * V);
      for (const d of [1, 2, 3]) field.rotate(input(d), input(d - 1));
      field.multiply(
        vector,
        range(LANES).map((d) => [input(d), factors + d * V]),
      );
    });
    for (const d of range(LANES)) field.multiply(factors + d * V, [[factors + d * V, steps + d * V]]);
  });

  return ({ doubles, routine }, rows, domain) => {
    const [scale, butterflies, cross] = [routine("scale"), routine("butterflies"), routine("cross")];
    const count = rowsOf(domain);
    const lanes = domain / count;
    const twiddles = rows + count * ROW_BYTES;
    const g = Fr.pow(NON_RESIDUE, (Fr.ORDER - 1n) / BigInt(2 * domain));
    const powerOfG = (exponent: number) => Fr.pow(g, BigInt(exponent & (2 * domain - 1)));

    /** All butterflies of a block have one factor. Its halves are the blocks 2·block and 2·block + 1. */
    function split(at: number, bytes: number, block: number): void {
      butterflies(at, bytes >> 1, twiddles + block * V);
      if (bytes === 2 * ROW_BYTES) return;
      split(at, bytes >> 1, 2 * block);
      split(at + (bytes >> 1), bytes >> 1, 2 * block + 1);
    }
    function transform(direction: 1 | -1): void {
      if (count === 1) return;
      writeVector(doubles, twiddles, () => R % Fr.ORDER);
      for (let known = 1; known < count / 2; known *= 2) {
        const root = Fr.mul(powerOfG((direction * domain) / (2 * known)), R);
        writeVector(doubles, rotated, () => root);
        for (let i = 0; i < known; i++) scale(twiddles + (known + i) * V, twiddles + i * V, rotated);
      }
      split(rows, count * ROW_BYTES, 0);
    }
    const move = (to: number, from: number) => doubles.copyWithin(to / 8, from / 8, (from + ROW_BYTES) / 8);

    transform(-1);
    const share = Fr.mul(Fr.inv(BigInt(domain)), R);
    for (const d of range(LANES)) {
      const exponent = (lane: number) => 1 + 2 * (lane - ((lane + d) % LANES));
      const c = (lane: number) =>
        range(lanes).reduce((sum, t) => sum + powerOfG(exponent(lane) * t * count), 0n);
      writeVector(doubles, factors + d * V, (lane) => Fr.mul(c(lane), share));
      writeVector(doubles, steps + d * V, (lane) => Fr.mul(powerOfG(exponent(lane)), R));
    }
    for (let k = 0; k < count; k++) {
      const [row, other] = [rows + k * ROW_BYTES, rows + reversed(k, count) * ROW_BYTES];
      if (row < other) {
        move(twiddles, row);
        move(row, other);
        move(other, twiddles);
      }
      cross(row);
    }
    transform(1);
  };
}
