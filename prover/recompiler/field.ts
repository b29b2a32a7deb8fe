// Generates multiplication and inversion modulo P. The bounds below hold for any P between 2^253 and 2^255.
//
// WebAssembly has no 128-bit product, so both work on nine 29-bit *digits*. A product of two digits is below
// 2^58, and a *column* can add up 31 of those in a signed 64-bit number before any carry is propagated.

import { invert } from "@noble/curves/abstract/modular.js";
import {
  add,
  and,
  double,
  type FunctionBuilder,
  type Local,
  mul,
  mulDouble,
  ne,
  or,
  orAll,
  shl,
  shr,
  sub,
  sum,
  toDouble,
  truncateDouble,
  type Value,
  xor,
} from "./instructions.ts";
import { at, type FieldBuilder, type Limbs, range, reduceOnce, regroup, splitConstant } from "./limbs.ts";

type Digits = readonly Value[];

const BITS = 29;
const DIGITS = 9;
const TOP = DIGITS - 1;
const MASK = 2 ** BITS - 1;
const digitsOfConstant = (value: bigint): Digits => splitConstant(value, BITS, DIGITS);

const toDigits = (fn: FunctionBuilder, x: Limbs): Local[] => fn.letAll(regroup(x, 64, BITS, DIGITS));

/** Turns signed columns into digits of the same number. The last digit keeps the sign and any excess. */
function propagateCarries(fn: FunctionBuilder, columns: Digits): Digits {
  const total = fn.let(0);
  return columns.map((column, i) => {
    fn.set(total, add(column, shr(total, BITS)));
    return i === columns.length - 1 ? total : fn.let(and(total, MASK));
  });
}

/**
 * Reduces a nine-column number modulo P. Each column must be in [0, 2^63), and the number must be below
 * 2^33·P.
 *
 * We estimate the quotient from the top two columns. The other columns total less than 2^238, so ignoring
 * them lowers the estimate by less than 2^-15. The factor 1 - 2^-48 keeps the four rounding errors from
 * causing an overestimate, and lowers the estimate by less than 2^-14. The truncated estimate is therefore
 * exact or one too small, and its product with a digit is below 2^62. The remainder is below 2P, and so below
 * 2^256.
 */
function reduceColumns(fn: FieldBuilder, columns: Digits): Limbs {
  const top = add(at(columns, TOP), shr(at(columns, TOP - 1), BITS));
  const scale = (2 ** (BITS * TOP) / Number(fn.prime)) * (1 - 2 ** -48);
  const quotient = fn.let(truncateDouble(mulDouble(toDouble(top), double(scale))));
  const remainder = columns.map((column, i) => sub(column, mul(quotient, at(digitsOfConstant(fn.prime), i))));
  return reduceOnce(fn, regroup(propagateCarries(fn, remainder), BITS, 64, 4));
}

/**
 * Multiplies two elements. Each of the product's nine high digits is folded back with its weight modulo P,
 * which costs about as much as a Montgomery reduction, but needs no conversions.
 *
 * A folded column has at most 17 terms. The low half is below 2^265, or 2^12·P, and the high digits add less
 * than 9·2^29·P, so the total is below 2^33·P.
 */
export function fieldProduct(fn: FieldBuilder, x: Limbs, y: Limbs): Limbs {
  const [left, right] = [toDigits(fn, x), toDigits(fn, y)];
  const columns = range(2 * DIGITS).map((k) =>
    sum([0, ...left.flatMap((digit, i) => (k - i in right ? [mul(digit, at(right, k - i))] : []))]),
  );
  const [middle = 0, ...high] = propagateCarries(fn, columns.slice(TOP));
  const weightOf = (i: number) => digitsOfConstant((1n << BigInt(BITS * (DIGITS + i))) % fn.prime);
  const folded = [...columns.slice(0, TOP), middle].map((column, k) =>
    sum([column, ...high.map((digit, i) => mul(digit, at(weightOf(i), k)))]),
  );
  return reduceColumns(fn, fn.letAll(folded));
}

/** A row of a 2×2 matrix. The magnitudes of its entries add up to at most 2^29. */
type Row = readonly [Value, Value];

/** Runs 29 division steps on the lowest digits of f and g, and returns 2^29 times their transition matrix. */
function divisionSteps(fn: FunctionBuilder, delta: Local, lowF: Value, lowG: Value): [Row, Row] {
  const [f, u, v] = [fn.let(lowF), fn.let(1), fn.let(0)];
  const [g, q, r] = [fn.let(lowG), fn.let(0), fn.let(1)];
  const stepsLeft = fn.let(BITS);
  fn.doWhile(ne(stepsLeft, 0), () => {
    // If g is odd, (f, g) becomes (g, g - f) for a positive delta, and otherwise (f, g + f). Both conditions
    // are bit masks, because branches would be unpredictable.
    const isOdd = fn.let(sub(0, and(g, 1)));
    const swaps = fn.let(and(isOdd, shr(sub(0, delta), 63)));
    const negatedIfSwapping = (value: Value) => sub(xor(value, swaps), swaps);
    const update = (first: Local, second: Local) => {
      fn.set(second, add(second, and(negatedIfSwapping(first), isOdd)));
      fn.set(first, add(first, and(second, swaps)));
    };
    update(f, g);
    update(u, q);
    update(v, r);
    fn.set(delta, add(negatedIfSwapping(delta), 1));
    fn.setAll([g, u, v], [shr(g, 1), shl(u, 1), shl(v, 1)]);
    fn.set(stepsLeft, sub(stepsLeft, 1));
  });
  return [
    [u, v],
    [q, r],
  ];
}

/**
 * Returns (u·x + v·y) / 2^29 modulo P. If the division wouldn't be exact, we first add a multiple of P below
 * 2^29·P to make it so. The result's magnitude is therefore less than max(|x|, |y|) + P.
 */
function combine(fn: FieldBuilder, [u, v]: Row, x: Digits, y: Digits): Digits {
  const columns = x.map((digit, i) => add(mul(u, digit), mul(v, at(y, i))));
  const minusInverse = invert(-fn.prime, 1n << BigInt(BITS));
  const multiple = fn.let(and(mul(at(columns, 0), minusInverse), MASK));
  const divisible = columns.map((column, i) => add(column, mul(multiple, at(digitsOfConstant(fn.prime), i))));
  return propagateCarries(fn, [...divisible, 0]).slice(1);
}

/**
 * Inverts a nonzero element with Bernstein and Yang's algorithm (ePrint 2019/266).
 *
 * Throughout, f = d·x and g = e·x modulo P. For 255 bits, their Theorem 11.2 allows ⌊(49·255 + 57)/17⌋ = 738
 * division steps. So after at most 26 rounds, g is 0 and f is ±1. The inverse is then ±d, whose magnitude is
 * below 27·P. That is less than 2^260, so its top digit is no larger than the others.
 */
export function fieldInverse(fn: FieldBuilder, x: Limbs): Limbs {
  const [f, g] = [fn.letAll(digitsOfConstant(fn.prime)), toDigits(fn, x)];
  const [d, e] = [fn.letAll(digitsOfConstant(0n)), fn.letAll(digitsOfConstant(1n))];
  const delta = fn.let(1);
  fn.doWhile(ne(orAll(g), 0), () => {
    const matrix = divisionSteps(fn, delta, at(f, 0), at(g, 0));
    const transform = (first: Digits, second: Digits) =>
      matrix.flatMap((row) => combine(fn, row, first, second));
    fn.setAll([...f, ...g], transform(f, g));
    fn.setAll([...d, ...e], transform(d, e));
  });
  const sign = fn.let(or(shr(at(f, TOP), 63), 1));
  const positive = d.map((digit, i) => add(mul(digit, sign), mul(32, at(digitsOfConstant(fn.prime), i))));
  return reduceColumns(fn, propagateCarries(fn, positive));
}
