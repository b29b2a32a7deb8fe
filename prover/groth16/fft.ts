// The two transforms of a Groth16 quotient. Both start from the values of polynomials at the powers of w, a root of unity of order n. Both
// consist of an inverse FFT, a factor for each coefficient i, and an FFT (Cooley and Tukey 1965).
//
// - "coset" has the factor g^i, where g² = w. It gives the values of three polynomials at g times the powers of w.
// - "derivative" has the factor i. It gives the values of X·f'(X) at the powers of w, for two polynomials f.
//
// SIMD. A vector holds four field elements, its lanes. Row s holds the values 4s to 4s + 3 of each polynomial, one vector for each, so the
// four lanes run four FFTs of length n/4 with the same twiddle factors. One cross-lane step between the inverse and the forward FFT
// combines the lanes and applies the factors. If Y_l[k] is the result of lane l at frequency k, then for the coset lane j gets
//
//   Z_j[k] = sum over l of c(j − l) · g^(k·e) · Y_l[k],   e = 1 + 2(j − l),   c(j − l) = (sum over t < 4 of g^(e·t·n/4)) / n.
//
// For the derivative, e = 2(j − l), and term t of c has the further factor k + t·n/4. The part with k cancels unless j = l, where it is 4k/n.
// A domain of one or two values uses only one or two lanes.
//
// Threads. The rows form a matrix in shared memory, as in the four-step FFT (Bailey 1990). Each of three passes copies one line (a column,
// or a block of consecutive rows) at a time into the thread's own memory. The lines of a pass are disjoint, so any thread can take any
// line.
//
// 1. Each column gets the first rounds of the inverse FFT.
// 2. Each block of `width` consecutive rows gets the remaining rounds. The block then holds exactly the frequencies that the first
//    rounds of the forward FFT combine, so it also gets the cross-lane step and those rounds.
// 3. Each column gets the remaining rounds of the forward FFT.
//
// Lazy reduction. An element's weight bounds its size, in multiples of a reduced element (bounds.ts). The input has weight 1, and each round
// of butterflies adds 1. DOMAIN_MAX = 2^23 values make 2^21 rows, and so the weight 22. The cross-lane step sums four such products, which is
// exact on both curves.

import { CURVES } from "../common/curve-parameters.ts";
import type { Field } from "../common/field.ts";
import { type Instance, plus } from "../common/generator.ts";
import { bufferOf, LANES, SCALAR_R as R, range, SCALAR_VECTOR_BYTES, writeVector } from "../common/limbs.ts";
import { DOMAIN_MAX } from "../common/limits.ts";
import { defineLineFft, LineFft } from "../common/line-fft.ts";
import { bitReverse, log2, rootOfUnity } from "../common/roots.ts";
import type { Stage } from "../common/stages.ts";
import type { CurveName } from "../files/binary-files.ts";

const V = SCALAR_VECTOR_BYTES;

export type Transform = "coset" | "derivative";
/** A row holds four consecutive values (one SIMD vector) of each polynomial. */
export const ROW_BYTES: Readonly<Record<Transform, number>> = { coset: 3 * V, derivative: 2 * V };

/**
 * Returns the shape of the matrix of a four-step FFT. A row holds four consecutive values of each polynomial,
 * and the rows form `height` blocks of `width` rows. Both numbers are powers of 2, and `width` is at least
 * `height`.
 */
function shapeOf(domain: number): { readonly width: number; readonly height: number } {
  const count = Math.ceil(domain / LANES);
  const height = 1 << (log2(count) >> 1);
  return { width: count / height, height };
}

/** Returns the number of doubles in the matrix of a transform. */
export const matrixDoubles = (transform: Transform, domain: number): number =>
  (Math.ceil(domain / LANES) * ROW_BYTES[transform]) / 8;

const LINE_ROWS_MAX = shapeOf(DOMAIN_MAX).width;
const ROUNDS_MAX = log2(DOMAIN_MAX / LANES);
/** The largest weight of an element during and after a transform. */
export const FFT_WEIGHT_MAX: number = 1 + ROUNDS_MAX;

/**
 * The addresses of the twiddle factors of the forward or the inverse FFT. Round r splits the data into 2^r
 * blocks, and all butterflies of a block share one factor. The halves of block b are the blocks 2b and 2b + 1
 * of the next round. The factor of block b is the product of `roots[k]` over the set bits k of b.
 */
interface Twiddles {
  /** An array whose entry k is a root of unity of order 2^(k + 2). */
  readonly roots: number;
  /** An array whose entry b is the twiddle factor of block b, for the first LINE_ROWS_MAX / 2 blocks. */
  readonly table: number;
}

/** Defines the routines of the FFT, and returns the addresses that `Fft` uses. */
export function defineFft(field: Field) {
  const { generator } = field;
  field.assertExact(LANES * FFT_WEIGHT_MAX);
  // Scratch memory for the routine `cross`, which mixes the four SIMD lanes. Entry d of `rotated` is the
  // input vector rotated by d lanes, and entry d of `factors` is what that rotation is multiplied by.
  const [factors, rotated] = [field.reserve(LANES), field.reserve(LANES)];
  generator.define("multiply", (out, a, b) => field.multiply(out, [[a, b]]));
  for (const transform of ["coset", "derivative"] as const) {
    // Advances `factors` to a later frequency by multiplying each factor by its step. The exception is the
    // derivative's factor for d = 0, which grows additively. Its step is stored negated, so we subtract it.
    const advance = generator.define(`advance ${transform}`, (steps) => {
      for (const d of range(LANES)) {
        const [factor, step] = [factors + d * V, plus(steps, d * V)];
        if (transform === "derivative" && d === 0)
          field.multiply(factor, [[factor, field.constant(R)]], [step]);
        else field.multiply(factor, [[factor, step]]);
      }
    });
    // Each SIMD lane has run its own FFT of a quarter of the values. For one row (one frequency of all
    // polynomials), this replaces each lane by a linear combination of all four, with the coefficients
    // `factors`. It then advances `factors` by `steps` for the next row.
    generator.define(`cross ${transform}`, (out, row, steps) => {
      generator.loop(0, ROW_BYTES[transform], V, (offset) => {
        const input = (d: number) => (d === 0 ? plus(row, offset) : rotated + d * V);
        for (const d of [1, 2, 3]) field.rotate(input(d), input(d - 1));
        field.multiply(
          plus(out, offset),
          range(LANES).map((d) => [input(d), factors + d * V]),
        );
      });
      advance(steps);
    });
  }
  const crossing = () => ({
    /** The value of `factors` at frequency 0. The file's header calls them c(j − l). */
    first_factors: field.reserve(LANES),
    /**
     * Entry t holds the four vectors that advance `factors` by 2^t frequencies. In the notation of the file
     * header, they are g^(2^t·e).
     */
    steps: field.reserve(LANES * ROUNDS_MAX),
  });
  const twiddles = (): Twiddles => ({
    roots: field.reserve(ROUNDS_MAX),
    table: field.reserve(LINE_ROWS_MAX / 2),
  });
  return {
    one: field.constant(R),
    factors,
    crossings: { coset: crossing(), derivative: crossing() },
    inverse: twiddles(),
    forward: twiddles(),
    /**
     * Scratch memory for a sub-FFT, whose round r splits its data into 2^r blocks with one twiddle factor
     * each. Entry r is the factor of the first block. The factor of block i is that entry times entry i of
     * the twiddle `table`, so the table need not cover the whole FFT.
     */
    leading: field.reserve(ROUNDS_MAX),
    twiddle: field.reserve(),
    line: field.reserve(3 * LINE_ROWS_MAX),
    crossed_line: field.reserve(3 * LINE_ROWS_MAX),
    line_fft: defineLineFft(field),
  };
}

/**
 * Runs the three passes of a transform in one thread. Each call copies one column or block of the shared
 * matrix into the thread's buffer `line` and transforms it there, so no call depends on what an earlier one
 * left in that buffer.
 */
export class Fft {
  readonly #curve: CurveName;
  readonly #kind: Transform;
  readonly #rowBytes: number;
  readonly #doubles: Float64Array;
  readonly #bytes: Buffer;
  readonly #at;
  readonly #run;
  readonly #lineFft: LineFft;
  /** The domain for which `first_factors` and `steps` were computed. */
  #domain = 0;

  constructor(
    curve: CurveName,
    kind: Transform,
    instance: Instance,
    addresses: ReturnType<typeof defineFft>,
  ) {
    const { doubles, routine } = instance;
    this.#lineFft = new LineFft(curve, instance, addresses.line_fft);
    this.#curve = curve;
    this.#kind = kind;
    this.#rowBytes = ROW_BYTES[kind];
    this.#doubles = doubles;
    this.#bytes = bufferOf(doubles);
    this.#at = { ...addresses, ...addresses.crossings[kind] };
    this.#run = {
      multiply: routine("multiply"),
      advance: routine(`advance ${kind}`),
      cross: routine(`cross ${kind}`),
    };
    const root = rootOfUnity(curve, 2 ** (ROUNDS_MAX + 1));
    this.#fillTwiddles(addresses.forward, root);
    this.#fillTwiddles(addresses.inverse, CURVES[curve].Fr.inv(root));
  }

  /**
   * Returns the three passes as stages. The last calls `finish` for each row of the result, as `#thirdPass`
   * describes.
   */
  stages(rows: Buffer, domain: number, finish: (address: number, row: number) => void): Stage[] {
    const { width, height } = shapeOf(domain);
    return [
      { parts: width, run: (column) => this.#firstPass(rows, domain, column) },
      { parts: height, run: (block) => this.#secondPass(rows, domain, block) },
      { parts: width, run: (column) => this.#thirdPass(rows, domain, column, finish) },
    ];
  }

  #firstPass(rows: Buffer, domain: number, column: number): void {
    const { width, height } = shapeOf(domain);
    const { line, inverse } = this.#at;
    for (let i = 0; i < height; i++) this.#read(line + i * this.#rowBytes, rows, i * width + column, 1);
    this.#transform(line, height, inverse, 0);
    for (let i = 0; i < height; i++) this.#write(line + i * this.#rowBytes, rows, i * width + column, 1);
  }

  #secondPass(rows: Buffer, domain: number, block: number): void {
    const { width, height } = shapeOf(domain);
    const { line, crossed_line, inverse, forward, factors, first_factors, steps } = this.#at;
    const { advance, cross } = this.#run;
    if (domain !== this.#domain) this.#prepareCrossing(domain);
    this.#read(line, rows, block * width, width);
    this.#transform(line, width, inverse, block);
    // The buffer `line` holds this block's `width` rows, each with one frequency of the inverse FFT. They are
    // in bit-reversed order, so row reversed(i) has the frequency `lowest` + i·height. `cross` needs
    // `factors` for each of these frequencies, beginning with `lowest`.
    const lowest = bitReverse(block, height);
    this.#copy(factors, first_factors, LANES);
    for (let t = 0; lowest >> t > 0; t++) if ((lowest >> t) & 1) advance(steps + t * LANES * V);
    const step = steps + log2(height) * LANES * V;
    for (let i = 0; i < width; i++)
      cross(crossed_line + i * this.#rowBytes, line + bitReverse(i, width) * this.#rowBytes, step);
    this.#transform(crossed_line, width, forward, 0);
    this.#write(crossed_line, rows, block * width, width);
  }

  /**
   * Runs the last rounds of the forward FFT on one column of the matrix. It calls `finish` with the address
   * of each resulting row (four values of each polynomial), and with the index of that row in natural, not
   * bit-reversed, order.
   */
  #thirdPass(
    rows: Buffer,
    domain: number,
    column: number,
    finish: (address: number, row: number) => void,
  ): void {
    const { width, height } = shapeOf(domain);
    const { line, forward } = this.#at;
    for (let i = 0; i < height; i++)
      this.#read(line + bitReverse(i, height) * this.#rowBytes, rows, i * width + column, 1);
    this.#transform(line, height, forward, column);
    const offset = bitReverse(column, width);
    for (let i = 0; i < height; i++)
      finish(line + bitReverse(i, height) * this.#rowBytes, i * width + offset);
  }

  /**
   * Runs a radix-2 FFT in place on `count` rows from the address `first`, and leaves the result in
   * bit-reversed order. The rows are sub-FFT number `block` of a larger FFT, which determines their twiddle
   * factors.
   */
  #transform(first: number, count: number, { roots, table }: Twiddles, block: number): void {
    if (count === 1) return;
    const { one, leading, twiddle } = this.#at;
    const { multiply } = this.#run;
    const lastRound = log2(count) - 1;
    if (block > 0) {
      const last = leading + lastRound * V;
      this.#copy(last, one, 1);
      for (let k = 0; block >> k > 0; k++)
        if ((block >> k) & 1) multiply(last, last, roots + (k + lastRound) * V);
      for (let at = last; at > leading; at -= V) multiply(at - V, at, at);
    }
    this.#lineFft.run(first, count, this.#rowBytes, (round, index) => {
      if (block === 0) return table + index * V;
      multiply(twiddle, leading + round * V, table + index * V);
      return twiddle;
    });
  }

  #fillTwiddles({ roots, table }: Twiddles, finestRoot: bigint): void {
    const { multiply } = this.#run;
    const finest = roots + (ROUNDS_MAX - 1) * V;
    writeVector(this.#doubles, finest, () => CURVES[this.#curve].Fr.mul(finestRoot, R));
    for (let at = finest; at > roots; at -= V) multiply(at - V, at, at);
    this.#copy(table, this.#at.one, 1);
    for (let block = 1; block < LINE_ROWS_MAX / 2; block++) {
      const k = log2(block);
      multiply(table + block * V, table + (block - (1 << k)) * V, roots + k * V);
    }
  }

  #prepareCrossing(domain: number): void {
    const { first_factors, steps } = this.#at;
    const count = Math.ceil(domain / LANES);
    const { Fr } = CURVES[this.#curve];
    const g = rootOfUnity(this.#curve, 2 * domain);
    const powerOfG = (exponent: number) => Fr.pow(g, BigInt(exponent & (2 * domain - 1)));
    const scale = Fr.mul(Fr.inv(BigInt(domain)), R);
    const isCoset = this.#kind === "coset";
    for (const d of range(LANES)) {
      const e = (lane: number) => Number(isCoset) + 2 * (lane - ((lane + d) % LANES));
      const term = (lane: number, t: number) =>
        BigInt(isCoset ? 1 : t * count) * powerOfG(e(lane) * t * count);
      const c = (lane: number) => range(domain / count).reduce((sum, t) => sum + term(lane, t), 0n);
      writeVector(this.#doubles, first_factors + d * V, (lane) => Fr.mul(c(lane), scale));
      writeVector(this.#doubles, steps + d * V, (lane) => Fr.mul(powerOfG(e(lane)), R));
    }
    for (let at = steps; at < steps + (ROUNDS_MAX - 1) * LANES * V; at += V)
      this.#run.multiply(at + LANES * V, at, at);
    for (const t of isCoset ? [] : range(ROUNDS_MAX))
      writeVector(this.#doubles, steps + t * LANES * V, () => Fr.mul(Fr.neg(4n << BigInt(t)), scale));
    this.#domain = domain;
  }

  #copy(to: number, from: number, vectors: number): void {
    this.#doubles.copyWithin(to >> 3, from >> 3, (from + vectors * V) >> 3);
  }

  #read(address: number, rows: Buffer, first: number, count: number): void {
    rows.copy(this.#bytes, address, first * this.#rowBytes, (first + count) * this.#rowBytes);
  }

  #write(address: number, rows: Buffer, first: number, count: number): void {
    this.#bytes.copy(rows, first * this.#rowBytes, address, address + count * this.#rowBytes);
  }
}
