// The integer instructions that the recompiler emits. As in common/generator.ts, an expression is represented
// by the code that pushes its value onto the stack. Arithmetic uses 64-bit values, while conditions and
// addresses are 32-bit.

import { type Code, flatten, signed, unsigned } from "../common/generator.ts";

export type { Code };
/** A 64-bit expression or constant. */
export type Value = Code | number | bigint;

export const TYPE = { i32: 0x7f, i64: 0x7e, function: 0x60, none: 0x40 };
export const OP = {
  unreachable: 0x00,
  block: 0x02,
  loop: 0x03,
  if: 0x04,
  else: 0x05,
  end: 0x0b,
  branch: 0x0c,
  branchIf: 0x0d,
  return: 0x0f,
  call: 0x10,
  callIndirect: 0x11,
  drop: 0x1a,
  get: 0x20,
  set: 0x21,
  tee: 0x22,
  load32: 0x28,
  load64: 0x29,
  store32: 0x36,
  store64: 0x37,
  memorySize: 0x3f,
  memoryGrow: 0x40,
  const32: 0x41,
  const64: 0x42,
  constDouble: 0x44,
  isZero32: 0x45,
  add32: 0x6a,
  sub32: 0x6b,
  mul32: 0x6c,
  shl32: 0x74,
} as const;

export const bytesOf = (...code: Code): Buffer => Buffer.from(flatten(code));

const signed64 = (n: bigint): Code =>
  n === BigInt.asIntN(32, n) ? signed(Number(n)) : [Number(n & 127n) | 128, signed64(n >> 7n)];
export const int32 = (n: number): Code => [OP.const32, signed(n | 0)];
export const int64 = (value: Value): Code =>
  typeof value === "object" ? value : [OP.const64, signed64(BigInt.asIntN(64, BigInt(value)))];
export const double = (n: number): Code => [OP.constDouble, ...new Uint8Array(Float64Array.of(n).buffer)];

export type Instruction = (...operands: Value[]) => Code;

function instruction(...opcode: Code): Instruction {
  return (...operands) => [operands.map(int64), opcode];
}

// The suffix U means unsigned.
export const isZero = instruction(0x50);
export const eq = instruction(0x51);
export const ne = instruction(0x52);
export const lt = instruction(0x53);
export const ltU = instruction(0x54);
export const gt = instruction(0x55);
export const gtU = instruction(0x56);
export const le = instruction(0x57);
export const ge = instruction(0x59);
export const geU = instruction(0x5a);
export const leadingZeros = instruction(0x79);
export const trailingZeros = instruction(0x7a);
export const countOnes = instruction(0x7b);
export const add = instruction(0x7c);
export const sub = instruction(0x7d);
export const mul = instruction(0x7e);
export const divU = instruction(0x80);
export const remU = instruction(0x82);
export const and = instruction(0x83);
export const or = instruction(0x84);
export const xor = instruction(0x85);
// Shifts take their count modulo 64.
export const shl = instruction(0x86);
export const shr = instruction(0x87);
export const shrU = instruction(0x88);

export const add32 = instruction(OP.add32);
export const mul32 = instruction(OP.mul32);
export const eq32 = instruction(0x46);
export const both = instruction(0x71);
export const either = instruction(0x72);
/** Keeps the low 32 bits. */
export const narrow = instruction(0xa7);
/** Zero-extends a 32-bit value to 64 bits. */
export const widen = instruction(0xad);

export const toDouble = instruction(0xb9);
export const truncateDouble = instruction(0xb0);
export const mulDouble = instruction(0xa2);
export const absDouble = instruction(0x99);
export const ltDouble = instruction(0x63);

export const sum = (terms: readonly Value[]): Code => terms.map(int64).reduce((a, b) => add(a, b));
export const orAll = (terms: readonly Value[]): Code => terms.map(int64).reduce((a, b) => or(a, b));

export type Local = readonly [typeof OP.get, Code];
export const local = (index: number): Local => [OP.get, unsigned(index)];
/** Without a value, `set` and `tee` use the top of the stack. */
export const set = ([, index]: Local, value: Value = []): Code => [int64(value), OP.set, index];
export const tee = ([, index]: Local, value: Value = []): Code => [int64(value), OP.tee, index];

export const call = (index: number): Instruction => instruction(OP.call, unsigned(index));
export const load = (address: Code, offset = 0): Code => [address, OP.load64, 0, unsigned(offset)];

export function store(address: Code, offset: number, value: Value): Code {
  return [address, int64(value), OP.store64, 0, unsigned(offset)];
}

/** `condition ? yes : no` */
export function choose(condition: Code, yes: Value, no: Value): Code {
  return [condition, OP.if, TYPE.i64, int64(yes), OP.else, int64(no), OP.end];
}

/** Builds the body of a WebAssembly function whose local variables are all 64-bit integers. */
export class FunctionBuilder {
  readonly #statements: Code[] = [];
  readonly #parameters: number;
  #variables = 0;

  constructor(parameters: number) {
    this.#parameters = parameters;
  }

  emit(...statement: Code): void {
    this.#statements.push(statement);
  }

  /** Evaluates `value` into a new variable. */
  let(value: Value): Local {
    const variable = local(this.#parameters + this.#variables++);
    this.set(variable, value);
    return variable;
  }

  letAll(values: readonly Value[]): Local[] {
    return values.map((value) => this.let(value));
  }

  set(variable: Local, value: Value): void {
    this.emit(set(variable, value));
  }

  /** Assigns the variables in order. Missing values are zero. */
  setAll(variables: readonly Local[], values: readonly Value[]): void {
    for (const [i, variable] of variables.entries()) this.set(variable, values[i] ?? 0);
  }

  if(condition: Code, then: () => void, otherwise?: () => void): void {
    this.emit(condition, OP.if, TYPE.none);
    then();
    if (otherwise) this.emit(OP.else);
    otherwise?.();
    this.emit(OP.end);
  }

  /** Runs `body` once, and then again while `condition` holds. */
  doWhile(condition: Code, body: () => void): void {
    this.emit(OP.loop, TYPE.none);
    body();
    this.emit(condition, OP.branchIf, 0, OP.end);
  }

  return(value: Value): void {
    this.emit(int64(value), OP.return);
  }

  returnIf(condition: Code, value: Value): void {
    this.if(condition, () => this.return(value));
  }

  /** Returns the function's body, which traps if it runs to its end without returning. */
  finish(): Buffer {
    return bytesOf(1, unsigned(this.#variables), TYPE.i64, this.#statements, OP.unreachable, OP.end);
  }
}
