// Computes the scalars of the MSM for H: the values of A·B − C on the coset, which is the odd powers of a root of unity of twice the
// domain's order. The polynomials A and B interpolate the two sides of the constraints, and C interpolates their products. The keys
// of snarkjs have the division by the vanishing polynomial built into their points, so these values stand for the quotient.
//
// The work has four stages: the evaluation of the constraints, and the three passes of fft.ts.

import { bn254 } from "@noble/curves/bn254.js";
import { CosetFft, defineFft, type Matrix, ROW_BYTES, ROW_DOUBLES } from "./fft.ts";
import { Field, R, WEIGHT_MAX } from "./field.ts";
import { type Address, plus } from "./generator.ts";
import { isBlank, LANES, LIMBS, laneAt, pack, unpack, VECTOR_BYTES, WORDS } from "./limbs.ts";
import type { Stage } from "./stages.ts";
import {
  CHUNK_CONSTRAINTS,
  COEFFICIENT,
  CONSTRAINT,
  chunksOf,
  SIDE,
  SIGNAL,
  TERM_WORDS,
  termsOfChunk,
} from "./terms.ts";

const V = VECTOR_BYTES;
const CHUNK_ROWS = CHUNK_CONSTRAINTS / LANES;

function createWorkspace() {
  const field = new Field(bn254.fields.Fr.ORDER);
  const [left, right, one] = [field.reserve(), field.reserve(), field.constant(R)];
  const chunk_rows = field.reserve(3 * CHUNK_ROWS);
  const fft_addresses = defineFft(field);
  const sides = (row: Address) => [row, plus(row, V), plus(row, 2 * V)] as const;
  // The sums of the terms have the factor 2^512/R = R/2^16. A and C become plain numbers, and B gets Montgomery form.
  field.generator.define("begin", (row) => {
    const [a, b, c] = sides(row);
    field.multiply(a, [[a, field.constant(1n << 16n)]]);
    field.multiply(b, [[b, field.constant(R << 16n)]]);
    field.multiply(c, [[a, b]]);
  });
  // The FFT leaves weights of up to 22, whose product would be too large. So A is reduced first.
  field.generator.define("end", (row) => {
    const [a, b, c] = sides(row);
    field.multiply(a, [[a, one]]);
    field.multiply(a, [
      [a, b],
      [c, one, -1],
    ]);
  });
  const instance = field.instantiate(0);
  const { doubles, routine } = instance;
  return {
    doubles,
    left,
    right,
    one,
    chunk_rows,
    modulus: field.limbs,
    multiply: routine("multiply"),
    begin: routine("begin"),
    end: routine("end"),
    fft: new CosetFft(instance, fft_addresses),
  };
}

let workspace: ReturnType<typeof createWorkspace> | undefined;

/** Returns the thread's code and memory for the quotient. Their size does not depend on the circuit. */
export function quotientWorkspace(): ReturnType<typeof createWorkspace> {
  workspace ??= createWorkspace();
  return workspace;
}

/** A target is one side of a constraint in the chunk: twice the constraint, plus the side. */
const weights = new Uint8Array(2 * CHUNK_CONSTRAINTS);
/** The targets of the products that wait in the lanes of `left` and `right`. */
const targets = new Int32Array(LANES);

/** Multiplies the first `count` lanes, and adds each product to its target. No weight exceeds WEIGHT_MAX. */
function addProducts(count: number): void {
  const { doubles, multiply, left, right, one, chunk_rows } = quotientWorkspace();
  multiply(left, left, right);
  for (let lane = 0; lane < count; lane++) {
    const target = targets[lane] ?? 0;
    const constraint = target >> 1;
    const vector = chunk_rows + (constraint >> 2) * ROW_BYTES + (target & 1) * V;
    if (weights[target] === WEIGHT_MAX) {
      // This also reduces the other lanes, whose recorded weights remain upper bounds.
      multiply(vector, vector, one);
      weights[target] = 1;
    }
    weights[target] = (weights[target] ?? 0) + 1;
    const to = laneAt(vector, constraint % LANES);
    const from = laneAt(left, lane);
    for (let i = 0; i < LIMBS * LANES; i += LANES)
      doubles[to + i] = (doubles[to + i] ?? 0) + (doubles[from + i] ?? 0);
  }
}

/** Writes the values of A, B and C at the constraints of one chunk into the matrix. */
function evaluateChunk(all_terms: Uint32Array, witness: Uint32Array, { rows }: Matrix, chunk: number): void {
  const { doubles, begin, left, right, chunk_rows } = quotientWorkspace();
  const row_count = Math.min(CHUNK_ROWS, rows.length / ROW_DOUBLES);
  const values = doubles.subarray(chunk_rows / 8, chunk_rows / 8 + row_count * ROW_DOUBLES);
  values.fill(0);
  weights.fill(0);
  const terms = termsOfChunk(all_terms, chunk);
  let count = 0;
  for (let at = 0; at < terms.length; at += TERM_WORDS) {
    const signal = WORDS * (terms[at + SIGNAL] ?? 0);
    if (isBlank(witness, signal)) continue;
    unpack(doubles, laneAt(left, count), terms, at + COEFFICIENT);
    unpack(doubles, laneAt(right, count), witness, signal);
    targets[count++] = 2 * ((terms[at + CONSTRAINT] ?? 0) % CHUNK_CONSTRAINTS) + (terms[at + SIDE] ?? 0);
    if (count < LANES) continue;
    addProducts(count);
    count = 0;
  }
  addProducts(count);
  for (let row = 0; row < row_count; row++) begin(chunk_rows + row * ROW_BYTES);
  rows.set(values, chunk * CHUNK_ROWS * ROW_DOUBLES);
}

/**
 * Returns the stages that fill `scalars`, which must be 0 and has one scalar for each element of the domain.
 * @param terms with checked indexes, and grouped by chunk
 */
export function quotientStages(
  terms: Uint32Array,
  witness: Uint32Array,
  matrix: Matrix,
  scalars: Uint32Array,
): Stage[] {
  const { doubles, end, modulus, fft } = quotientWorkspace();
  const { domain, width, height } = matrix;
  function finish(address: number, row: number): void {
    end(address);
    for (let lane = 0; lane < Math.min(LANES, domain); lane++)
      pack(scalars, WORDS * (LANES * row + lane), doubles, laneAt(address, lane), modulus);
  }
  return [
    { parts: chunksOf(domain), run: (chunk) => evaluateChunk(terms, witness, matrix, chunk) },
    { parts: width, run: (column) => fft.firstPass(matrix, column) },
    { parts: height, run: (block) => fft.secondPass(matrix, block) },
    { parts: width, run: (column) => fft.thirdPass(matrix, column, finish) },
  ];
}
