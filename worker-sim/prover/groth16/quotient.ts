// Computes the scalars of the MSM for H: the values of A·B − C on the coset, which is the odd powers of a root of unity of twice the
// domain's order. The polynomials A and B interpolate the two sides of the constraints, and C interpolates their products. The keys
// of snarkjs have the division by the vanishing polynomial built into their points, so these values stand for the quotient.
//
// The work has four stages: the evaluation of the constraints, and the three passes of fft.ts.

import { bn254 } from "@noble/curves/bn254.js";
import { Field, R, WEIGHT_MAX } from "../common/field.ts";
import { type Address, plus } from "../common/generator.ts";
import { isBlank, LANES, LIMBS, laneAt, pack, unpack, VECTOR_BYTES, WORDS } from "../common/limbs.ts";
import type { Stage } from "../common/stages.ts";
import { CosetFft, defineFft, ROW_BYTES, ROW_DOUBLES, shapeOf } from "./fft.ts";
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
  // Prepares the values of A and B at four constraints for the FFT, and computes C = A·B. A zkey stores coefficients times 2^512, so after
  // one Montgomery multiplication A and B carry the factor 2^512/R = R/2^16. This leaves A and C without a factor, and B in Montgomery
  // form.
  field.generator.define("begin", (row) => {
    const [a, b, c] = sides(row);
    field.multiply(a, [[a, field.constant(1n << 16n)]]);
    field.multiply(b, [[b, field.constant(R << 16n)]]);
    field.multiply(c, [[a, b]]);
  });
  // Computes A·B − C after the FFT. The FFT reduces lazily, so its results are up to 22 times as large as reduced elements, and a product
  // of two of them would be inexact. So A is first reduced, by a multiplication by 1.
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

/**
 * For each sum A or B of a constraint in the current chunk, an upper bound on its weight: the number of reduced values added up in it.
 * The index, called a target, is twice the constraint's position in the chunk, plus 0 for A or 1 for B.
 */
const weights = new Uint8Array(2 * CHUNK_CONSTRAINTS);
/** For each of the four coefficient-times-signal products that are queued in `left` and `right`, the target to which it will be added. */
const targets = new Int32Array(LANES);

/**
 * Multiplies the first `count` queued coefficients (`left`) by their signals (`right`), and adds each product to its constraint's sum A or
 * B. A sum of WEIGHT_MAX products is reduced first, because a larger one could not be multiplied exactly.
 */
function addProducts(count: number): void {
  const { doubles, multiply, left, right, one, chunk_rows } = quotientWorkspace();
  multiply(left, left, right);
  for (let lane = 0; lane < count; lane++) {
    const target = targets[lane] ?? 0;
    const constraint = target >> 1;
    const vector = chunk_rows + (constraint >> 2) * ROW_BYTES + (target & 1) * V;
    if (weights[target] === WEIGHT_MAX) {
      // Multiplying by 1 reduces all four sums in the SIMD vector. The counts in `weights` for the other three remain valid upper bounds.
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

/** Evaluates A, B and C = A·B on the witness for one chunk of CHUNK_CONSTRAINTS consecutive constraints, and stores them as FFT input. */
function evaluateChunk(
  all_terms: Uint32Array,
  witness: Uint32Array,
  rows: Float64Array,
  chunk: number,
): void {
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
 * Returns the four stages that compute the scalars of the MSM for H. The stages run in order, and threads share the parts of each.
 * @param terms the nonzero entries of the matrices A and B, with validated indexes, and ordered by `groupByChunk`
 * @param scalars the output, with one scalar for each element of the domain. It must be all zeros at first.
 */
export function quotientStages(
  terms: Uint32Array,
  witness: Uint32Array,
  matrix: Float64Array,
  scalars: Uint32Array,
): Stage[] {
  const { doubles, end, modulus, fft } = quotientWorkspace();
  const domain = scalars.length / WORDS;
  const { width, height } = shapeOf(domain);
  function finish(address: number, row: number): void {
    end(address);
    for (let lane = 0; lane < Math.min(LANES, domain); lane++)
      pack(scalars, WORDS * (LANES * row + lane), doubles, laneAt(address, lane), modulus);
  }
  return [
    { parts: chunksOf(domain), run: (chunk) => evaluateChunk(terms, witness, matrix, chunk) },
    { parts: width, run: (column) => fft.firstPass(matrix, domain, column) },
    { parts: height, run: (block) => fft.secondPass(matrix, domain, block) },
    { parts: width, run: (column) => fft.thirdPass(matrix, domain, column, finish) },
  ];
}
