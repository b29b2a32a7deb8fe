// Generates the functions that implement circom's operators on words.
//
// Every routine takes two words and the cell of its destination, and returns the result's word, which the
// caller stores. It writes a large result's limbs to the destination's slot, but only after it has read its
// operands, which may be in the same slot. Rare cases, including division by zero, call circom's own
// operator.

import { isUnary, LIBRARY, OPERATORS, type Operator } from "./circom-module.ts";
import { areNatural, FAST_PATHS, isSmall, type Operation } from "./fast-paths.ts";
import { fieldInverse, fieldProduct } from "./field.ts";
import {
  add,
  add32,
  and,
  both,
  type Code,
  call,
  countOnes,
  eq,
  ge,
  geU,
  gt,
  type Instruction,
  int32,
  isZero,
  le,
  leadingZeros,
  load,
  local,
  lt,
  ltU,
  mul,
  mul32,
  narrow,
  ne,
  or,
  orAll,
  shrU,
  store,
  sub,
  sum,
  TYPE,
  trailingZeros,
  type Value,
  widen,
  xor,
} from "./instructions.ts";
import {
  addLimbs,
  at,
  FieldBuilder,
  integerProduct,
  type Limbs,
  loadLimbs,
  range,
  reduceOnce,
  shiftLeft,
  shiftRight,
  storeLimbs,
  subtractLimbs,
  unpack,
} from "./limbs.ts";
import {
  CELL_BYTES,
  cellAt,
  type Layout,
  SLOT_BYTES,
  SLOT_TO_CELL_RATIO,
  SMALL_BITS,
  SMALL_LIMIT,
  VARIABLE_TAG,
} from "./representation.ts";

export const ROUTINE_TYPE: Code = [TYPE.function, 3, TYPE.i64, TYPE.i64, TYPE.i32, 1, TYPE.i64];
const [a, b, destination] = [local(0), local(1), local(2)];

/**
 * How many inverses of small numbers to cache, centered on 0. circomlib's `IsZero` and `IsEqual` templates
 * invert the same small numbers many times.
 */
const CACHED_INVERSES = 8_192;
/** The indexes of the scratch slots. The first three are for calls to circom's library. */
const SCRATCH = { result: 0, left: 1, right: 2, temporary: 3, inverses: 4 };
export const SCRATCH_SLOTS = SCRATCH.inverses + CACHED_INVERSES;
const CELLS_PER_BLOCK = 8;
/** circom's header for a slot whose limbs aren't in Montgomery form. */
const LONG_HEADER = 1n << 63n;

type RoutineName = Operation | "selfPower" | "copyArray" | "product" | "inverse" | "toCircom" | "fromCircom";

/** What generated code needs to know about the module around it. */
export interface Target {
  readonly prime: bigint;
  readonly layout: Layout;
  /** The index of the first function of circom's library. */
  readonly library: number;
  /** The index of the first routine. */
  readonly routines: number;
}

export function callRoutine({ routines }: Target, name: RoutineName): Instruction {
  return call(routines + NAMES.indexOf(name));
}

class Routine extends FieldBuilder {
  readonly #target: Target;

  constructor(target: Target) {
    super(3, target.prime);
    this.#target = target;
  }

  call(name: RoutineName, left: Value, right: Value = 0, cell: Code = destination): Code {
    return callRoutine(this.#target, name)(left, right, cell);
  }

  callLibrary(position: number, ...slots: Code[]): Code {
    return call(this.#target.library + position)(...slots);
  }

  scratchCell(index: number): Code {
    const { layout } = this.#target;
    return int32(cellAt(layout, layout.scratch + index * SLOT_BYTES));
  }

  slotOf(cell: Code): Code {
    const { signals, cells } = this.#target.layout;
    return add32(mul32(cell, int32(SLOT_TO_CELL_RATIO)), int32(signals - SLOT_TO_CELL_RATIO * cells));
  }

  /** Converts a word to circom's format in a scratch slot, and evaluates to that slot's address. */
  toCircom(word: Code, index: number): Code {
    return narrow(this.call("toCircom", word, 0, this.scratchCell(index)));
  }

  /** Emits code that calls circom's own implementation of the operator, and returns its result. */
  delegate(operator: Operator, rightSlot = SCRATCH.right): void {
    const result = this.slotOf(this.scratchCell(SCRATCH.result));
    const right = isUnary(operator) ? [] : this.toCircom(b, rightSlot);
    this.emit(this.callLibrary(OPERATORS[operator], result, this.toCircom(a, SCRATCH.left), right));
    this.return(this.call("fromCircom", widen(result)));
  }

  returnLarge(x: Limbs): void {
    const slot = this.let(widen(this.slotOf(destination)));
    this.emit(storeLimbs(narrow(slot), x));
    this.return(add(slot, VARIABLE_TAG));
  }

  /** Emits code that returns a reduced element as a word, using the small form if possible. */
  returnElement(x: Limbs): void {
    const [low = 0, ...high] = x;
    this.returnIf(isZero(orAll([shrU(low, SMALL_BITS), ...high])), low);
    this.if(eq(at(x, 3), at(this.primeLimbs, 3)), () => {
      const negative = this.let(sub(low, at(this.primeLimbs, 0)));
      this.returnIf(
        both(isZero(differingBits(high, this.primeLimbs.slice(1))), geU(negative, -SMALL_LIMIT)),
        negative,
      );
    });
    this.returnLarge(x);
  }
}

/** Generates the cases that an operation's fast path doesn't cover. */
type SlowPath = (fn: Routine) => void;

const operands = (fn: Routine): [Limbs, Limbs] => [unpack(fn, a), unpack(fn, b)];
const differingBits = (x: Limbs, y: Limbs): Code => orAll(x.map((limb, i) => xor(limb, at(y, i))));
const isPowerOfTwo = (x: Limbs): Code => eq(sum(x.map((limb) => countOnes(limb))), 1);

function equality(test: Instruction): SlowPath {
  return (fn) => fn.return(widen(test(differingBits(...operands(fn)), 0)));
}

function ordering(operator: Operator, test: Instruction): SlowPath {
  return (fn) => {
    fn.returnIf(both(isSmall(a), isSmall(b)), widen(test(a, b)));
    const [x, y] = operands(fn);
    // circom treats elements above P/2 as negative. If both operands are below 2^252, neither is negative, so
    // we can compare them directly.
    fn.if(areNatural(at(x, 3), at(y, 3)), () => {
      const sign = or(sub(0, subtractLimbs(fn, x, y).carry), widen(ne(differingBits(x, y), 0)));
      fn.return(widen(test(sign, 0)));
    });
    fn.delegate(operator);
  };
}

function bitwise(combine: Instruction): SlowPath {
  return (fn) => {
    const [x, y] = operands(fn);
    // One reduction step is enough, because the result has no more bits than P.
    const combined = x.map((limb, i) => combine(limb, at(y, i)));
    fn.returnElement(reduceOnce(fn, combined));
  };
}

function subtract(fn: Routine): void {
  const { limbs, carry } = subtractLimbs(fn, ...operands(fn));
  fn.if(ne(carry, 0), () => fn.setAll(limbs, addLimbs(fn, limbs, fn.primeLimbs).limbs));
  fn.returnElement(limbs);
}

function multiply(fn: Routine): void {
  fn.returnIf(eq(a, 1), fn.call("copy", b));
  fn.returnIf(eq(b, 1), fn.call("copy", a));
  const [x, y] = operands(fn);
  const secondLimbs = or(at(x, 1), at(y, 1));
  // If both factors are below 2^126, their product is less than P and needs no reduction.
  fn.if(isZero(orAll([shrU(secondLimbs, 62), ...x.slice(2), ...y.slice(2)])), () => {
    fn.if(isZero(secondLimbs), () => fn.returnElement(integerProduct(fn, x, y, 1)));
    fn.returnElement(integerProduct(fn, x, y, 2));
  });
  fn.return(fn.call("product", a, b));
}

function divide(fn: Routine): void {
  fn.if(isZero(b), () => fn.delegate("/"));
  const index = fn.let(add(b, CACHED_INVERSES / 2));
  fn.if(ltU(index, CACHED_INVERSES), () => {
    const cached = add32(fn.scratchCell(SCRATCH.inverses), narrow(mul(index, CELL_BYTES)));
    fn.if(isZero(load(cached)), () => fn.emit(store(cached, 0, fn.call("inverse", b, 0, cached))));
    fn.return(fn.call("*", a, load(cached)));
  });
  fn.return(fn.call("*", a, fn.call("inverse", b, 0, fn.scratchCell(SCRATCH.temporary))));
}

function quotient(fn: Routine): void {
  const [x, y] = operands(fn);
  fn.if(isPowerOfTwo(y), () => {
    const exponent = fn.let(0);
    for (const [i, limb] of y.entries())
      fn.if(ne(limb, 0), () => fn.set(exponent, add(trailingZeros(limb), 64 * i)));
    fn.returnElement(shiftRight(fn, x, exponent));
  });
  fn.delegate("\\");
}

function remainder(fn: Routine): void {
  const [x, y] = operands(fn);
  fn.if(isPowerOfTwo(y), () => {
    const mask = subtractLimbs(fn, y, [1]).limbs;
    fn.returnElement(fn.letAll(x.map((limb, i) => and(limb, at(mask, i)))));
  });
  fn.delegate("%");
}

/** Computes `a ** b` by square-and-multiply, starting at the exponent's highest bit. */
function power(fn: Routine): void {
  fn.returnIf(both(eq(a, 2), ltU(b, fn.primeBits)), fn.call("<<", 1, b));
  fn.if(geU(b, SMALL_LIMIT), () => fn.delegate("**"));
  const [result, bit] = [fn.let(1), fn.let(sub(63, leadingZeros(or(b, 1))))];
  const multiplyBy = (factor: Code) =>
    fn.set(result, fn.call("*", result, factor, fn.scratchCell(SCRATCH.temporary)));
  fn.doWhile(ge(bit, 0), () => {
    multiplyBy(result);
    fn.if(ne(and(shrU(b, bit), 1), 0), () => multiplyBy(a));
    fn.set(bit, sub(bit, 1));
  });
  fn.return(fn.call("copy", result));
}

/**
 * Computes `x ** x` where both operands are the same slot. circom gets that wrong, because converting the
 * exponent in place also takes the base out of Montgomery form. A task's result mustn't depend on which
 * calculator ran, so we let circom make the same mistake.
 */
function selfPower(fn: Routine): void {
  fn.delegate("**", SCRATCH.left);
}

function leftShift(fn: Routine): void {
  fn.if(geU(b, fn.primeBits), () => fn.delegate("<<"));
  const shifted = shiftLeft(fn, unpack(fn, a), b);
  // circom keeps as many bits as P has, and then reduces them.
  const topMask = (1n << BigInt(fn.primeBits - 3 * 64)) - 1n;
  fn.returnElement(reduceOnce(fn, shifted.with(3, and(at(shifted, 3), topMask))));
}

function rightShift(fn: Routine): void {
  fn.if(geU(b, fn.primeBits), () => fn.delegate(">>"));
  fn.returnElement(shiftRight(fn, unpack(fn, a), b));
}

/**
 * Copies `b` elements from the cell at `a` to the destination, in ascending order. Unlike other routines, it
 * stores the resulting words itself. Big-integer libraries pass long arrays of mostly zeros, so we copy small
 * numbers in blocks where possible.
 */
function copyArray(fn: Routine): void {
  const [from, to, left] = [a, fn.let(widen(destination)), b];
  function write(words: readonly Code[]): void {
    fn.emit(words.map((word, i) => store(narrow(to), i * CELL_BYTES, word)));
    const bytes = words.length * CELL_BYTES;
    fn.setAll([from, to, left], [add(from, bytes), add(to, bytes), sub(left, words.length)]);
  }
  function copyOne(): void {
    const word = fn.let(load(narrow(from)));
    fn.if(ge(word, VARIABLE_TAG), () => fn.set(word, fn.call("copy", word, 0, narrow(to))));
    write([word]);
  }
  function copyBlock(): void {
    const words = fn.letAll(range(CELLS_PER_BLOCK).map((i) => load(narrow(from), i * CELL_BYTES)));
    fn.if(ltU(orAll(words), VARIABLE_TAG), () => write(words), copyOne);
  }
  const hasBlock = geU(left, CELLS_PER_BLOCK);
  const staysAheadOfWrites = geU(sub(to, from), CELLS_PER_BLOCK * CELL_BYTES);
  fn.if(both(hasBlock, staysAheadOfWrites), () => fn.doWhile(hasBlock, copyBlock));
  fn.if(ne(left, 0), () => fn.doWhile(ne(left, 0), copyOne));
  fn.return(0);
}

/** Writes `a` to the destination's slot in circom's format, and returns the slot's address. */
function toCircom(fn: Routine): void {
  const slot = fn.slotOf(destination);
  fn.emit(storeLimbs(slot, unpack(fn, a)), store(slot, 0, LONG_HEADER));
  fn.return(widen(slot));
}

/** Converts the circom-format element at address `a` to a word. */
function fromCircom(fn: Routine): void {
  fn.emit(fn.callLibrary(LIBRARY.toLongNormal, narrow(a)));
  fn.returnElement(fn.letAll(loadLimbs(narrow(a))));
}

const SLOW_PATHS: Record<RoutineName, SlowPath | undefined> = {
  "+": (fn) => fn.returnElement(reduceOnce(fn, addLimbs(fn, ...operands(fn)).limbs)),
  "-": subtract,
  "*": multiply,
  "/": divide,
  "\\": quotient,
  "%": remainder,
  "**": power,
  "==": equality(eq),
  "!=": equality(ne),
  ">": ordering(">", gt),
  ">=": ordering(">=", ge),
  "<": ordering("<", lt),
  "<=": ordering("<=", le),
  "<<": leftShift,
  ">>": rightShift,
  "&": bitwise(and),
  "|": bitwise(or),
  "^": bitwise(xor),
  "~": (fn) => fn.delegate("~"),
  "&&": undefined,
  "||": undefined,
  "!": undefined,
  negate: (fn) => fn.return(fn.call("-", 0, a)),
  copy: (fn) => fn.returnLarge(loadLimbs(narrow(a))),
  toIndex: (fn) => fn.return(widen(fn.callLibrary(LIBRARY.toInt, fn.toCircom(a, SCRATCH.left)))),
  product: (fn) => fn.returnElement(fieldProduct(fn, ...operands(fn))),
  inverse: (fn) => fn.returnElement(fieldInverse(fn, unpack(fn, a))),
  selfPower,
  copyArray,
  toCircom,
  fromCircom,
};
const NAMES = Object.keys(SLOW_PATHS) as RoutineName[];

export function routineBodies(target: Target): Buffer[] {
  return NAMES.map((name) => {
    const fn = new Routine(target);
    const fast = FAST_PATHS[name as Operation]?.(a, b);
    if (fast) fn.returnIf(fast.applies, fast.result);
    SLOW_PATHS[name]?.(fn);
    return fn.finish();
  });
}
