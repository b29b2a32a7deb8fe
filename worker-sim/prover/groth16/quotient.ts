// The scalars for a key's section H: A·B − C at the odd powers of a root of unity of twice the domain's order. A and B take the
// values of the constraints' two sides on the domain, and C their product. This is the form that the keys of snarkjs expect.

import { bn254 } from "@noble/curves/bn254.js";
import { defineShift, fftBytes, ROW_BYTES, reversed, rowsOf } from "./fft.ts";
import { Field, R, WEIGHT_MAX } from "./field.ts";
import { type Instance, plus } from "./generator.ts";
import { isBlank, LANES, LIMBS, laneAt, pack, unpack, VECTOR_BYTES, WORDS } from "./limbs.ts";

/** A term of a key has a side (0 or 1), a constraint, a signal, and a coefficient times 2^512. */
export const TERM_WORDS = 3 + WORDS;

const V = VECTOR_BYTES;

function defineQuotient() {
  const field = new Field(bn254.fields.Fr.ORDER);
  const [left, right, one] = [field.reserve(), field.reserve(), field.constant(R)];
  const sides = (row: Parameters<typeof plus>[0]) => [row, plus(row, V), plus(row, 2 * V)] as const;
  field.generator.define("multiply", (out, a, b) => field.multiply(out, [[a, b]]));
  // The sums have the factor 2^512/R = R/2^16. A and C become plain, and B gets Montgomery's form.
  field.generator.define("begin", (row) => {
    const [a, b, c] = sides(row);
    field.multiply(a, [[a, field.constant(1n << 16n)]]);
    field.multiply(b, [[b, field.constant(R << 16n)]]);
    field.multiply(c, [[a, b]]);
  });
  // The FFT leaves weights of at most 21, so A is reduced first.
  field.generator.define("end", (row) => {
    const [a, b, c] = sides(row);
    field.multiply(a, [[a, one]]);
    field.multiply(a, [
      [a, b],
      [c, one, -1],
    ]);
  });
  return { field, shift: defineShift(field), left, right, one };
}

let definitions: ReturnType<typeof defineQuotient> | undefined;

/** Adds the product of each term to its side of its constraint. Leaves weights of at most WEIGHT_MAX. */
function sumTerms(
  { doubles, routine, free: rows }: Instance & { readonly free: number },
  { left, right, one }: ReturnType<typeof defineQuotient>,
  terms: Uint32Array,
  witness: Uint32Array,
  domain: number,
): void {
  const multiply = routine("multiply");
  const weights = new Uint8Array(2 * domain);
  const waiting = new Int32Array(LANES);
  let count = 0;
  function addWaiting(): void {
    multiply(left, left, right);
    for (let lane = 0; lane < count; lane++) {
      const target = waiting[lane] ?? 0;
      const constraint = target >> 1;
      const vector = rows + (constraint >> 2) * ROW_BYTES + (target & 1) * V;
      if (weights[target] === WEIGHT_MAX) {
        multiply(vector, vector, one);
        weights[target] = 1;
      }
      // A lane that was reduced together with another has weight 1, or is still 0.
      weights[target] = (weights[target] ?? 0) + 1;
      const [to, from] = [laneAt(vector, constraint % LANES), laneAt(left, lane)];
      for (let i = 0; i < LIMBS * LANES; i += LANES)
        doubles[to + i] = (doubles[to + i] ?? 0) + (doubles[from + i] ?? 0);
    }
    count = 0;
  }
  for (let at = 0; at < terms.length; at += TERM_WORDS) {
    const signal = WORDS * (terms[at + 2] ?? 0);
    if (isBlank(witness, signal)) continue;
    unpack(doubles, laneAt(left, count), terms, at + 3);
    unpack(doubles, laneAt(right, count), witness, signal);
    waiting[count++] = 2 * (terms[at + 1] ?? 0) + (terms[at] ?? 0);
    if (count === LANES) addWaiting();
  }
  addWaiting();
}

/** Fills `scalars`, which must be 0 and has one for each element of the domain. The indexes of the terms were checked. */
export function computeQuotient(terms: Uint32Array, witness: Uint32Array, scalars: Uint32Array): void {
  definitions ??= defineQuotient();
  const { field, shift } = definitions;
  const domain = scalars.length / WORDS;
  const count = rowsOf(domain);
  // Each proof has new memory, because that of WebAssembly cannot shrink.
  const instance = field.instantiate(fftBytes(domain));
  const { doubles, free: rows } = instance;
  const [begin, end] = [instance.routine("begin"), instance.routine("end")];
  sumTerms(instance, definitions, terms, witness, domain);
  for (let row = 0; row < count; row++) begin(rows + row * ROW_BYTES);
  shift(instance, rows, domain);
  for (let row = 0; row < count; row++) {
    const [vector, first] = [rows + row * ROW_BYTES, LANES * reversed(row, count)];
    end(vector);
    for (let lane = 0; lane < Math.min(LANES, domain); lane++)
      pack(scalars, WORDS * (first + lane), doubles, laneAt(vector, lane), field.limbs);
  }
}
