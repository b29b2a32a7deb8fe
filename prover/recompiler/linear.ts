// Symbolic 32-bit sums, which fold circom's address arithmetic at compile time. Terms can have side effects,
// so they are never dropped or reordered.

import { add32, type Code, int32, mul32 } from "./instructions.ts";

export interface Term {
  readonly code: Code;
  readonly factor: number;
  /** If the term's code is just a read of a local variable, that variable's index. */
  readonly local?: number | undefined;
}

/** The sum of the terms and the offset, modulo 2^32. */
export interface Linear {
  readonly terms: readonly Term[];
  readonly offset: number;
}

export const constant = (offset: number): Linear => ({ terms: [], offset });
export const variable = (code: Code, local?: number): Linear => ({
  terms: [{ code, factor: 1, local }],
  offset: 0,
});
export const isConstant = ({ terms }: Linear): boolean => terms.length === 0;

export function plus(x: Linear, y: Linear): Linear {
  return { terms: x.terms.concat(y.terms), offset: (x.offset + y.offset) | 0 };
}

export function times(x: Linear, y: Linear): Linear {
  if (!isConstant(y)) return isConstant(x) ? times(y, x) : variable(mul32(evaluate(x), evaluate(y)));
  const terms = x.terms.map(({ code, factor, local }) => ({
    code,
    factor: Math.imul(factor, y.offset),
    local,
  }));
  return { terms, offset: Math.imul(x.offset, y.offset) };
}

export function evaluate({ terms, offset }: Linear): Code {
  const parts = terms.map(({ code, factor }) => (factor === 1 ? code : mul32(code, int32(factor))));
  if (offset !== 0 || parts.length === 0) parts.push(int32(offset));
  return parts.reduce((total, part) => add32(total, part));
}
