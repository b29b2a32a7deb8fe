// Polynomials over the scalar field, for a domain of n gates. They have two layouts:
//
// - A COLUMN is a list of n + 8 elements: a polynomial's coefficients, or its values at the gates. Each of
//   the four SIMD lanes holds a consecutive quarter of the list, so a sequential computation, such as
//   Horner's rule, runs on all quarters at once.
// - COSETS are n vectors with a polynomial's 4n values at which the quotient is computed. Lane j of vector i
//   has the value at shift[j]·w^i, where shift[j] = 5·r^j and r has the order 4n. So no FFT mixes lanes.

import { LANES, laneAt, pack, SCALAR_WORDS } from "../common/limbs.ts";
import { sharedArray } from "../common/msm.ts";
import { NON_RESIDUE, rootOfUnity } from "../common/roots.ts";
import { type Domain, fft, inverseFft } from "./fft.ts";
import { copyElement, type Lanes, VECTOR_DOUBLES, WEIGHT_MAX, type Workspace } from "./workspace.ts";

export type Column = Float64Array;
export type Cosets = Float64Array;

/**
 * The extra elements in a column. A blinded polynomial has at most n + 6 coefficients, and we round that up
 * to a whole number of vectors.
 */
const SPARE_ELEMENTS = 8;

export const columnDoubles = (n: number): number => ((n + SPARE_ELEMENTS) / LANES) * VECTOR_DOUBLES;
export const emptyColumn = (n: number): Column => new Float64Array(columnDoubles(n));
export const emptyCosets = (n: number): Cosets => new Float64Array(n * VECTOR_DOUBLES);
export const vectorsIn = (column: Column): number => (column.length / VECTOR_DOUBLES) | 0;

/** Returns the index of the lowest limb of element i. */
export function cellOf(column: Column, i: number): number {
  const quarter = vectorsIn(column);
  const lane = (i / quarter) | 0;
  return (i - lane * quarter) * VECTOR_DOUBLES + lane;
}

export function addToElement(
  { readElement, writeElement }: Workspace,
  column: Column,
  i: number,
  value: bigint,
): void {
  writeElement(column, cellOf(column, i), readElement(column, cellOf(column, i)) + value);
}

/** Multiplies each element in place by one of the workspace's constants. */
export function convert(workspace: Workspace, column: Column, constant: number): void {
  const { multiply, registers, load, store } = workspace;
  const { vector } = registers({ vector: 0n });
  for (let i = 0; i < vectorsIn(column); i++) {
    multiply(vector, load(vector, column, i), constant);
    store(column, i, vector);
  }
}

/** Returns the read and write callbacks that let an FFT transform up to four columns, one per lane. */
function byLane({ doubles }: Workspace, inputs: readonly Column[], outputs: readonly Column[]) {
  function read(i: number, register: number): void {
    // Fill unused lanes from the first column, so that no stale data from an earlier proof enters the
    // arithmetic.
    for (let lane = 0; lane < LANES; lane++) {
      const column = inputs[lane < inputs.length ? lane : 0];
      if (column !== undefined) copyElement(doubles, laneAt(register, lane), column, cellOf(column, i));
    }
  }
  function write(i: number, register: number): void {
    for (let lane = 0; lane < outputs.length; lane++) {
      const column = outputs[lane];
      if (column !== undefined) copyElement(column, cellOf(column, i), doubles, laneAt(register, lane));
    }
  }
  return [read, write] as const;
}

/**
 * Interpolates up to four polynomials from their values at the gates, and writes the coefficients to `out`,
 * which must be zeroed.
 */
export function interpolate(domain: Domain, values: readonly Column[], out: readonly Column[]): void {
  inverseFft(domain, ...byLane(domain.workspace, values, out));
}

/** The reverse of `interpolate`, for polynomials of a degree below n. */
export function evaluateAtGates(
  domain: Domain,
  polynomials: readonly Column[],
  out: readonly Column[],
): void {
  fft(domain, 1n, ...byLane(domain.workspace, polynomials, out));
}

/** Returns the first point of each lane's coset. */
export function cosetShifts({ workspace: { curve, Fr }, n }: Domain): (lane: number) => bigint {
  const root = rootOfUnity(curve, LANES * n);
  return (lane) => Fr.mul(NON_RESIDUE, Fr.pow(root, BigInt(lane)));
}

export function evaluateOnCosets(domain: Domain, polynomial: Column, out: Cosets): void {
  const { n } = domain;
  const { Fr, multiplyTwo, one, registers, broadcast, store } = domain.workspace;
  const shift = cosetShifts(domain);
  const { x_to_n, high } = registers({ x_to_n: (lane) => Fr.pow(shift(lane), BigInt(n)), high: 0n });
  function read(i: number, register: number): void {
    broadcast(register, polynomial, cellOf(polynomial, i));
    if (i >= SPARE_ELEMENTS) return;
    // X^n is constant on a coset, so coefficient n + i can be folded into coefficient i.
    multiplyTwo(register, register, one, broadcast(high, polynomial, cellOf(polynomial, n + i)), x_to_n);
  }
  fft(domain, shift, read, (i, register) => store(out, i, register));
}

/**
 * Runs Horner's rule on each quarter, beginning with `start`, and returns the four results. `partialSums`
 * gets the sum before each step.
 */
function horner(
  workspace: Workspace,
  polynomial: Column,
  x: bigint,
  start: Lanes,
  partialSums?: Column,
): bigint[] {
  const { multiply, add, registers, load, store, readLanes } = workspace;
  const { sum, factor, term } = registers({ sum: start, factor: x, term: 0n });
  for (let i = vectorsIn(polynomial) - 1; i >= 0; i--) {
    if (partialSums !== undefined) store(partialSums, i, sum);
    multiply(sum, sum, factor);
    add(sum, sum, load(term, polynomial, i));
  }
  return readLanes(sum);
}

/**
 * For each quarter of the coefficients, evaluates at x the polynomial formed by that quarter and all later
 * ones. Returns the four values, followed by 0.
 */
function tailsAt(workspace: Workspace, polynomial: Column, x: bigint): bigint[] {
  const { Fr } = workspace;
  const step = Fr.pow(x, BigInt(vectorsIn(polynomial)));
  const tails = [0n];
  for (const quarter of horner(workspace, polynomial, x, 0n).toReversed())
    tails.unshift(Fr.create(quarter + step * (tails[0] ?? 0n)));
  return tails;
}

export const evaluate = (workspace: Workspace, polynomial: Column, x: bigint): bigint =>
  tailsAt(workspace, polynomial, x)[0] ?? 0n;

/**
 * Returns (p(X) − p(x)) / (X − x), whose coefficients are the partial sums of Horner's rule. Their weight is
 * that of p, plus 1.
 */
export function divide(workspace: Workspace, polynomial: Column, x: bigint): Column {
  const [tails, quotient] = [tailsAt(workspace, polynomial, x), new Float64Array(polynomial.length)];
  horner(workspace, polynomial, x, (lane) => tails[lane + 1] ?? 0n, quotient);
  return quotient;
}

/** Returns a linear combination, whose weight is the number of its terms. */
export function combine({ workspace, n }: Domain, terms: readonly (readonly [Column, bigint])[]): Column {
  // `divide` may add 1 to the result's weight.
  if (terms.length >= WEIGHT_MAX) throw new RangeError(`${terms.length} terms are too many`);
  const { multiply, add, registers, setRegister, load, store } = workspace;
  const result = emptyColumn(n);
  const { sum, term, factor } = registers({ sum: 0n, term: 0n, factor: 0n });
  for (const [polynomial, value] of terms) {
    setRegister(factor, value);
    for (let i = 0; i < vectorsIn(result); i++) {
      multiply(term, load(term, polynomial, i), factor);
      add(sum, load(sum, result, i), term);
      store(result, i, sum);
    }
  }
  return result;
}

/** Returns the coefficients as the scalars of an MSM, in shared memory. */
export function scalarsOf(workspace: Workspace, polynomial: Column): Uint32Array {
  const { doubles, multiply, to_plain, modulus, registers, load } = workspace;
  const quarter = vectorsIn(polynomial);
  const scalars = sharedArray(Uint32Array, LANES * quarter * SCALAR_WORDS);
  const { vector } = registers({ vector: 0n });
  for (let i = 0; i < quarter; i++) {
    multiply(vector, load(vector, polynomial, i), to_plain);
    for (let lane = 0; lane < LANES; lane++)
      pack(scalars, SCALAR_WORDS * (lane * quarter + i), doubles, laneAt(vector, lane), modulus);
  }
  return scalars;
}
