// Runs four FFTs of length n in parallel, one per SIMD lane (Cooley and Tukey 1965).
//
// The vectors form a matrix, as in the four-step FFT (Bailey 1990). The first pass transforms each column and
// the second each row, one line at a time in the thread's WebAssembly memory. A butterfly splits a polynomial
// modulo X^2k − t² into its remainders modulo X^k − t and X^k + t. Evaluating on a coset therefore only
// requires different twiddle factors t, with no need to scale the coefficients.
//
// Reduction is lazy, so each round adds 1 to the elements' weight (the size bound defined in
// common/bounds.ts). Inputs must have a weight of at most 3.

import { range, SCALAR_VECTOR_BYTES } from "../common/limbs.ts";
import { bitReverse, log2, rootOfUnity } from "../common/roots.ts";
import type { CurveName } from "../files/binary-files.ts";
import { type Lanes, VECTOR_DOUBLES, type Workspace, workspaceOf } from "./workspace.ts";

const V = SCALAR_VECTOR_BYTES;

/** Moves the vector with this index into or out of a register. */
type Transfer = (index: number, register: number) => void;

/** The subgroup H of the n-th roots of unity, which has an element for each gate. */
export interface Domain {
  /** The arithmetic of the field that contains the domain. */
  readonly workspace: Workspace;
  readonly n: number;
  /** The generator w of H. */
  readonly root: bigint;
  /** Scratch space for the n intermediate vectors between an FFT's two passes. */
  readonly matrix: Float64Array;
}

export function createDomain(curve: CurveName, n: number): Domain {
  return {
    workspace: workspaceOf(curve),
    n,
    root: rootOfUnity(curve, n),
    matrix: new Float64Array(n * VECTOR_DOUBLES),
  };
}

/**
 * Fills `roots` so that entry i is the twiddle factor for block i, in any round of an unshifted FFT of up to
 * `count` vectors.
 */
function fillRoots(workspace: Workspace, count: number, root: bigint): void {
  const { multiply, setRegister, fft } = workspace;
  setRegister(fft.factor, root);
  setRegister(fft.roots, 1n);
  const entry = (exponent: number) => fft.roots + bitReverse(exponent, count / 2) * V;
  for (let i = 1; i < count / 2; i++) multiply(entry(i), entry(i - 1), fft.factor);
}

/**
 * Computes the twiddle factors for the coset given by the `shift` register. Entry b + i of `twiddles` is the
 * factor for block i in the round with b blocks.
 */
function fillTwiddles(workspace: Workspace, count: number): void {
  const { multiply, one, fft } = workspace;
  const { twiddles, roots, shift, power } = fft;
  multiply(power, shift, one);
  for (let blocks = count / 2; blocks >= 1; blocks /= 2) {
    for (let i = 0; i < blocks; i++) multiply(twiddles + (blocks + i) * V, power, roots + i * V);
    multiply(power, power, power);
  }
}

/** Transforms `count` vectors of `line` in place, and leaves them in bit-reversed order. */
function transformLine(workspace: Workspace, count: number): void {
  const { line, twiddles } = workspace.fft;
  workspace.lineFft.run(line, count, V, (round, block) => twiddles + ((1 << round) + block) * V);
}

function transform(
  { workspace, n, root, matrix }: Domain,
  shift: Lanes,
  scale: bigint,
  read: Transfer,
  write: Transfer,
) {
  const { Fr, doubles, multiply, setRegister, store, fft } = workspace;
  const { line, factor, power } = fft;
  const height = 1 << (log2(n) >> 1);
  const width = n / height;
  fillRoots(workspace, width, Fr.pow(root, BigInt(height)));

  setRegister(fft.shift, shift);
  for (let exponent = 1; exponent < width; exponent *= 2) multiply(fft.shift, fft.shift, fft.shift);
  fillTwiddles(workspace, height);
  for (let column = 0; column < width; column++) {
    for (let row = 0; row < height; row++) read(row * width + column, line + row * V);
    transformLine(workspace, height);
    for (let row = 0; row < height; row++) store(matrix, row * width + column, line + row * V);
  }

  const addresses = Int32Array.from(range(width), (i) => line + bitReverse(i, width) * V);
  setRegister(fft.shift, shift);
  setRegister(factor, scale);
  setRegister(fft.step, root);
  for (let low = 0; low < height; low++, multiply(fft.shift, fft.shift, fft.step)) {
    const first = bitReverse(low, height) * width * VECTOR_DOUBLES;
    doubles.set(matrix.subarray(first, first + width * VECTOR_DOUBLES), line >> 3);
    fillTwiddles(workspace, width);
    transformLine(workspace, width);
    for (let high = 0; high < width; high++) {
      multiply(power, addresses[high] ?? 0, factor);
      write(high * height + low, power);
    }
  }
}

/**
 * Turns n coefficients into the values at shift·w^i, which have weight 1. All calls of `read` come before the
 * first of `write`. Both may use the caller's registers.
 */
export function fft(domain: Domain, shift: Lanes, read: Transfer, write: Transfer): void {
  transform(domain, shift, 1n, read, write);
}

/** Turns the values at w^i into coefficients, and is otherwise like `fft`. */
export function inverseFft(domain: Domain, read: Transfer, write: Transfer): void {
  const { workspace, n } = domain;
  transform(domain, 1n, workspace.Fr.inv(BigInt(n)), read, (i, register) => write(-i & (n - 1), register));
}
