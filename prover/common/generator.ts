// Emits a WebAssembly module in the binary format (WebAssembly Core Specification 3.0, chapter 5). It
// supports only what the prover needs: functions that take addresses as parameters, one imported memory, and
// instructions on pairs of doubles.
//
// An expression is represented by the bytecode that pushes its value onto the stack. Statements are appended
// to the function that is currently being defined.

export type Code = readonly (number | Code)[];
/**
 * An address in WebAssembly memory: a number if it is known when the code is generated, and otherwise the
 * code that computes it.
 */
export type Address = number | Code;
export type Routine = (...addresses: number[]) => void;

/** Declared here because Node's type definitions don't include WebAssembly. */
declare const WebAssembly: {
  readonly Module: new (bytes: Uint8Array) => object;
  readonly Memory: new (size: { initial: number; maximum: number }) => { readonly buffer: ArrayBuffer };
  readonly Instance: new (module: object, imports: object) => { readonly exports: Record<string, Routine> };
};

const PAGE_BYTES = 65_536;
const HEADER = [0, 0x61, 0x73, 0x6d, 1, 0, 0, 0];
const SECTION = { type: 1, import: 2, function: 3, export: 7, code: 10 };
const TYPE = { i32: 0x7f, v128: 0x7b, function: 0x60, none: 0x40 };
const KIND = { function: 0, memory: 2 };
export const OP = {
  loop: 0x03,
  end: 0x0b,
  branchIf: 0x0d,
  call: 0x10,
  get: 0x20,
  set: 0x21,
  tee: 0x22,
  loadInteger: 0x28,
  integer: 0x41,
  below: 0x49,
  add: 0x6a,
  multiply: 0x6c,
  simd: 0xfd,
};

export const unsigned = (n: number): Code => (n < 128 ? [n] : [(n & 127) | 128, unsigned(n >>> 7)]);
export const signed = (n: number): Code =>
  n >= -64 && n < 64 ? [n & 127] : [(n & 127) | 128, signed(n >> 7)];
export const list = (items: Code): Code => [unsigned(items.length), items];
const name = (text: string): Code => list([...Buffer.from(text)]);
const sized = (code: Code): Code => list(flatten(code));
const codeOf = (address: Address): Code =>
  typeof address === "number" ? [OP.integer, signed(address)] : address;

export function flatten(code: Code, bytes: number[] = []): number[] {
  for (const part of code) {
    if (typeof part === "number") bytes.push(part);
    else flatten(part, bytes);
  }
  return bytes;
}

function simd(opcode: number): (...operands: Code[]) => Code {
  const instruction = [OP.simd, unsigned(opcode)];
  return (...operands) => [operands, instruction];
}

export const negate = simd(0xed);
export const add = simd(0xf0);
export const subtract = simd(0xf1);
export const times = simd(0xf2);
/** a·b + c. Relaxed SIMD rounds once if the processor has a fused multiply-add, and otherwise twice. */
export const multiplyAdd = simd(0x107);
/** c − a·b */
export const multiplySubtract = simd(0x108);

/**
 * Returns the doubles at the indexes `first` and `second`, where 0 and 1 are the doubles of `a`, and 2 and 3
 * are those of `b`.
 */
export function pick(a: Code, b: Code, first: number, second: number): Code {
  const bytesOf = (index: number) => Array.from({ length: 8 }, (_, byte) => 8 * index + byte);
  return [simd(0x0d)(a, b), bytesOf(first), bytesOf(second)];
}

export const load = (from: Address, offset: number): Code => [simd(0)(codeOf(from)), 0, unsigned(offset)];
export const loadAddress = (from: Address, offset: number): Code => [
  codeOf(from),
  [OP.loadInteger, 0, unsigned(offset)],
];

export function plus(address: Address, offset: Address): Address {
  if (typeof address === "number" && typeof offset === "number") return address + offset;
  return offset === 0 ? address : [codeOf(address), codeOf(offset), OP.add];
}

export const scaled = (offset: Code, factor: number): Code => [offset, codeOf(factor), OP.multiply];

interface Definition {
  readonly name: string;
  readonly parameters: number;
  readonly statements: Code[];
  /** The types of the function's local variables, excluding its parameters. */
  readonly variables: number[];
}

/** What a back end offers to code that is written once for WebAssembly and for x64. */
export type ControlFlow = Pick<Generator, "define" | "keepAddress" | "loop">;

export class Generator {
  readonly #functions: Definition[] = [];
  /**
   * The stack of functions whose code is being generated. It is a stack because one definition can begin in
   * the middle of another.
   */
  readonly #open: Definition[] = [];

  /**
   * Defines and exports a WebAssembly function, unless one with this name already exists. Returns a function
   * that emits a call to it.
   */
  define(
    name: string,
    body: (...parameters: Code[]) => void,
    parameters = body.length,
  ): (...addresses: Address[]) => void {
    let index = this.#functions.findIndex((other) => other.name === name);
    if (index < 0) {
      const definition = { name, parameters, statements: [], variables: [] };
      index = this.#functions.push(definition) - 1;
      this.#open.push(definition);
      body(...Array.from({ length: parameters }, (_, i) => [OP.get, i]));
      this.#open.pop();
    }
    return (...addresses) => this.#add([addresses.map(codeOf), OP.call, unsigned(index)]);
  }

  /** Stores a pair of doubles in a local variable now, and returns the expression that reads it. */
  keep(value: Code): Code {
    return [OP.get, this.#variable(TYPE.v128, value)];
  }

  keepAddress(address: Address): Code {
    return [OP.get, this.#variable(TYPE.i32, codeOf(address))];
  }

  store(to: Address, offset: number, value: Code): void {
    this.#add([simd(0x0b)(codeOf(to), value), 0, unsigned(offset)]);
  }

  /**
   * Emits a do-while loop around `body`. The loop variable is an address that starts at `first`, and
   * increases by `step` until it reaches `end`.
   */
  loop(first: Address, end: Address, step: number, body: (address: Code) => void): void {
    const variable = this.#variable(TYPE.i32, codeOf(first));
    const address = [OP.get, variable];
    this.#add([OP.loop, TYPE.none]);
    body(address);
    this.#add([codeOf(plus(address, step)), OP.tee, variable, codeOf(end), OP.below, OP.branchIf, 0, OP.end]);
  }

  /** Compiles the module. Throws if this version of Node doesn't support relaxed SIMD. */
  compile(): object {
    const section = (id: number, items: Code): Code => [id, sized(list(items))];
    const each = (item: (definition: Definition, index: number) => Code) => this.#functions.map(item);
    const types = each(({ parameters }) => [TYPE.function, list(Array(parameters).fill(TYPE.i32)), list([])]);
    const bodies = each(({ variables, statements }) =>
      sized([list(variables.map((type) => [1, type])), statements, OP.end]),
    );
    const indexes = each((_, index) => unsigned(index));
    const exports = each((definition, index) => [name(definition.name), KIND.function, unsigned(index)]);
    const bytes = flatten([
      HEADER,
      section(SECTION.type, types),
      section(SECTION.import, [[name("env"), name("memory"), KIND.memory, 0, 1]]),
      section(SECTION.function, indexes),
      section(SECTION.export, exports),
      section(SECTION.code, bodies),
    ]);
    return new WebAssembly.Module(new Uint8Array(bytes));
  }

  #current(): Definition {
    const definition = this.#open.at(-1);
    if (definition === undefined) throw new Error("a statement is outside of every function");
    return definition;
  }

  #add(statement: Code): void {
    this.#current().statements.push(statement);
  }

  #variable(type: number, value: Code): Code {
    const { parameters, variables } = this.#current();
    const index = unsigned(parameters + variables.push(type) - 1);
    this.#add([value, OP.set, index]);
    return index;
  }
}

export interface Instance {
  /** A view of the instance's memory. The memory never grows, so the view stays valid. */
  readonly doubles: Float64Array;
  routine(name: string): Routine;
}

/** A compiled module and the initial contents of its memory. It can be sent to another thread. */
export interface Program {
  readonly module: object;
  /** The constants, by address. */
  readonly constants: ReadonlyMap<number, Float64Array>;
  /** The first address that the module itself doesn't use. */
  readonly free: number;
}

/**
 * Creates an instance with its own memory, of which the caller may use `bytes` bytes from the address `free`.
 */
export function instantiate({ module, constants, free }: Program, bytes = 0): Instance {
  const pages = Math.ceil((free + bytes) / PAGE_BYTES);
  const memory = new WebAssembly.Memory({ initial: pages, maximum: pages });
  const { exports } = new WebAssembly.Instance(module, { env: { memory } });
  const doubles = new Float64Array(memory.buffer);
  for (const [address, values] of constants) doubles.set(values, address / 8);
  return {
    doubles,
    routine(name) {
      const routine = exports[name];
      if (routine === undefined) throw new Error(`the module has no function ${name}`);
      return routine;
    },
  };
}
