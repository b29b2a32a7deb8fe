// The fast path for each operator, which applies when the operands and the result are all small. A fast path
// is only a few instructions, so we inline it into loops. Each operator's full routine also tries it first.
//
// The checks rely on the fact that a large element's word is always between 2^62 and 2^62 + 2^33 (see
// representation.ts).

import type { Operator } from "./circom-module.ts";
import {
  absDouble,
  add,
  and,
  both,
  type Code,
  divU,
  double,
  either,
  eq,
  ge,
  gt,
  type Instruction,
  int32,
  isZero,
  le,
  lt,
  ltDouble,
  ltU,
  mul,
  mulDouble,
  ne,
  or,
  remU,
  shl,
  shrU,
  sub,
  toDouble,
  type Value,
  widen,
  xor,
} from "./instructions.ts";
import { SMALL_BITS, SMALL_LIMIT, VARIABLE_TAG } from "./representation.ts";

/** `copy` is an assignment, and `toIndex` converts an element to an array index in its low 32 bits. */
export type Operation = Operator | "copy" | "toIndex";
type FastPath = (a: Code, b: Code) => { readonly applies: Code; readonly result: Code };

export const isSmall = (word: Value): Code => lt(word, SMALL_LIMIT);
/** Whether an arbitrary 64-bit number is in the small range. */
const inRange = (number: Code): Code => ltU(add(number, SMALL_LIMIT), 2n * SMALL_LIMIT);
/** Whether both numbers are from 0 up to 2^60 - 1. */
export const areNatural = (a: Value, b: Value): Code => ltU(or(a, b), SMALL_LIMIT);
const ALWAYS = int32(1);

function equality(test: Instruction): FastPath {
  return (a, b) => ({ applies: isSmall(b), result: widen(test(a, b)) });
}

function ordering(test: Instruction): FastPath {
  return (a, b) => ({ applies: areNatural(a, b), result: widen(test(a, b)) });
}

function bitwise(combine: Instruction): FastPath {
  return (a, b) => ({ applies: areNatural(a, b), result: combine(a, b) });
}

function division(divide: Instruction): FastPath {
  return (a, b) => ({ applies: areNatural(a, sub(b, 1)), result: divide(a, b) });
}

function logical(combine: Instruction): FastPath {
  return (a, b) => ({ applies: ALWAYS, result: widen(combine(ne(a, 0), ne(b, 0))) });
}

export const FAST_PATHS: Partial<Record<Operation, FastPath>> = {
  // Checking the sum also rules out large operands. With one large operand, the sum is at least 3·2^60. With
  // two, it wraps around to about -2^63.
  "+": (a, b) => ({ applies: inRange(add(a, b)), result: add(a, b) }),
  // Checking the difference isn't enough, because the tags of two large operands would cancel out.
  "-": (a, b) => ({ applies: both(inRange(sub(a, b)), isSmall(b)), result: sub(a, b) }),
  // Estimate the product in floating point, with one bit of margin for rounding errors. A large operand
  // passes this check only when multiplied by 0.
  "*": (a, b) => ({
    applies: ltDouble(absDouble(mulDouble(toDouble(a), toDouble(b))), double(2 ** (SMALL_BITS - 1))),
    result: mul(a, b),
  }),
  "\\": division(divU),
  "%": division(remU),
  "==": equality(eq),
  "!=": equality(ne),
  ">": ordering(gt),
  ">=": ordering(ge),
  "<": ordering(lt),
  "<=": ordering(le),
  "<<": (a, b) => ({
    applies: both(ltU(b, SMALL_BITS), isZero(shrU(a, sub(SMALL_BITS, b)))),
    result: shl(a, b),
  }),
  ">>": (a, b) => ({ applies: isZero(or(shrU(a, SMALL_BITS), shrU(b, 6))), result: shrU(a, b) }),
  "&": bitwise(and),
  "|": bitwise(or),
  "^": bitwise(xor),
  "&&": logical(both),
  "||": logical(either),
  "!": (a) => ({ applies: ALWAYS, result: widen(isZero(a)) }),
  copy: (a) => ({ applies: lt(a, VARIABLE_TAG), result: a }),
  toIndex: (a) => ({ applies: isSmall(a), result: a }),
};
