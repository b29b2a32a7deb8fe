// Generates arithmetic on 256-bit integers, which are lists of four 64-bit limbs, least significant first.

import { isSmall } from "./fast-paths.ts";
import {
  add,
  and,
  type Code,
  either,
  FunctionBuilder,
  geU,
  gtU,
  type Instruction,
  isZero,
  type Local,
  load,
  ltU,
  mul,
  narrow,
  ne,
  or,
  orAll,
  shl,
  shr,
  shrU,
  store,
  sub,
  sum,
  type Value,
  widen,
} from "./instructions.ts";
import { LIMBS_OFFSET } from "./representation.ts";

export type Limbs = readonly Value[];

export const range = (length: number): number[] => Array.from({ length }, (_, i) => i);
/** Returns the limb or digit at `index`, or 0 if the index is out of range. */
export const at = (parts: readonly Value[], index: number): Value => parts[index] ?? 0;

export function splitConstant(value: bigint, bits: number, count: number): bigint[] {
  return range(count).map((i) => BigInt.asUintN(bits, value >> BigInt(bits * i)));
}

/** Builds a function that works modulo the prime P. */
export class FieldBuilder extends FunctionBuilder {
  readonly prime: bigint;
  readonly primeLimbs: Limbs;
  /** The length of P, which is 254 or 255. */
  readonly primeBits: number;

  constructor(parameters: number, prime: bigint) {
    super(parameters);
    this.prime = prime;
    this.primeLimbs = splitConstant(prime, 64, 4);
    this.primeBits = prime.toString(2).length;
  }
}

export const loadLimbs = (slot: Code): Limbs => range(4).map((i) => load(slot, LIMBS_OFFSET + 8 * i));
export const storeLimbs = (slot: Code, x: Limbs): Code =>
  range(4).map((i) => store(slot, LIMBS_OFFSET + 8 * i, at(x, i)));

/** Expands a word into the limbs of the field element that it represents, in the range [0, P). */
export function unpack(fn: FieldBuilder, word: Code): Limbs {
  const x = fn.letAll([0, 0, 0, 0]);
  // A negative word represents P + word. P's lowest limb exceeds 2^60, so the addition never borrows from a
  // higher limb.
  const small = fn.primeLimbs.map((limb, i) => add(and(shr(word, 63), limb), i === 0 ? word : 0));
  fn.if(
    isSmall(word),
    () => fn.setAll(x, small),
    () => fn.setAll(x, loadLimbs(narrow(word))),
  );
  return x;
}

function carryChain(step: Instruction, hasWrapped: Instruction) {
  return (fn: FunctionBuilder, x: Limbs, y: Limbs): { limbs: Local[]; carry: Local } => {
    const carry = fn.let(0);
    const limbs = x.map((limb, i) => {
      const partial = fn.let(step(limb, at(y, i)));
      const result = fn.let(step(partial, carry));
      fn.set(carry, widen(either(hasWrapped(partial, limb), hasWrapped(result, partial))));
      return result;
    });
    return { limbs, carry };
  };
}

export const addLimbs = carryChain(add, ltU);
/** Computes x − y. The final carry is 1 if x < y, and 0 otherwise. */
export const subtractLimbs = carryChain(sub, gtU);

/** Reduces a number below 2P modulo P. Any such number fits in four limbs, because P is below 2^255. */
export function reduceOnce(fn: FieldBuilder, x: Limbs): Limbs {
  const result = fn.letAll(x);
  fn.if(geU(at(result, 3), at(fn.primeLimbs, 3)), () => {
    const { limbs, carry } = subtractLimbs(fn, result, fn.primeLimbs);
    fn.if(isZero(carry), () => fn.setAll(result, limbs));
  });
  return result;
}

/** Shifts toward the start of the list, first by whole limbs and then by the remaining bits. */
function shift(fn: FunctionBuilder, x: Limbs, count: Code, forward: Instruction, back: Instruction): Limbs {
  const moved = fn.letAll(x);
  for (const limbs of [1, 2])
    fn.if(ne(and(count, 64 * limbs), 0), () => fn.setAll(moved, moved.slice(limbs)));
  // Shift the adjacent limb in two steps. Shift counts are taken modulo 64, so a single shift by 64 would
  // leave the limb unchanged instead of clearing it.
  return fn.letAll(
    moved.map((limb, i) => or(forward(limb, count), back(back(at(moved, i + 1), 1), sub(63, count)))),
  );
}

/** Shifts a 256-bit number right. The count must be below 256. */
export function shiftRight(fn: FunctionBuilder, x: Limbs, count: Code): Limbs {
  return shift(fn, x, count, shrU, shl);
}

/** Shifts a 256-bit number left, discarding any overflow. The count must be below 256. */
export function shiftLeft(fn: FunctionBuilder, x: Limbs, count: Code): Limbs {
  return shift(fn, x.toReversed(), count, shl, shrU).toReversed();
}

/** Converts a number from parts of `fromBits` bits to `count` parts of `toBits` bits. */
export function regroup(parts: readonly Value[], fromBits: number, toBits: number, count: number): Code[] {
  return range(count).map((i) => {
    const pieces = parts.flatMap((part, j) => {
      const distance = fromBits * j - toBits * i;
      if (distance <= -fromBits || distance >= toBits) return [];
      return [distance < 0 ? shrU(part, -distance) : shl(part, distance)];
    });
    return and(orAll([0, ...pieces]), (1n << BigInt(toBits)) - 1n);
  });
}

/** Multiplies the lowest `length` limbs of x and y, where `length` is 1 or 2. */
export function integerProduct(fn: FunctionBuilder, x: Limbs, y: Limbs, length: number): Limbs {
  const halvesOf = (limbs: Limbs) => fn.letAll(regroup(limbs, 64, 32, 2 * length));
  const [left, right] = [halvesOf(x), halvesOf(y)];
  const product: Value[] = [];
  for (const [i, factor] of left.entries()) {
    let carry: Value = 0;
    for (const [j, other] of right.entries()) {
      // This sum can't overflow, because it is at most (2^32 - 1)² + 2·(2^32 - 1) = 2^64 - 1.
      const total = fn.let(sum([mul(factor, other), at(product, i + j), carry]));
      product[i + j] = and(total, 2 ** 32 - 1);
      carry = shrU(total, 32);
    }
    product.push(carry);
  }
  return fn.letAll(regroup(product, 32, 64, 4));
}
