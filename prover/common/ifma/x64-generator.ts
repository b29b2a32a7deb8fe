// The x64 back end of ../generator.ts. It takes the same addresses, and defines the same functions and loops.
//
// The generated code can't leave the WebAssembly memory, whatever that contains. It gets the memory's start in
// RDI and a limit in RSI, which is REACH bytes below the end, and never changes either. Apart from its own
// stack frames, it has two ways to access memory:
//
// - `pointer` lowers a 32-bit address to the limit, and adds it to RDI. An access stays within REACH bytes of
//   that.
// - `fixed` adds a constant to RDI. The loader checks that the memory contains the largest one.
//
// No jump depends on the memory's contents.

import { type Address, type Code, type ControlFlow, flatten, OP, plus } from "../generator.ts";
import { Reader } from "../wasm-binary.ts";
import {
  type Memory,
  type Mnemonic,
  RAX,
  RBP,
  RBX,
  RCX,
  RDI,
  RDX,
  RSI,
  RSP,
  scalar,
  vector,
} from "./encoding.ts";

export const VECTOR_BYTES = 64;
export const REACH = 4_096;
/** The registers that the caller of a C function expects to keep their values. */
const PRESERVED = [RBX, 12, 13, 14, 15];
/** The registers in which a C function gets its third to sixth arguments. */
export const ARGUMENTS = [RDX, RCX, 8, 9];
const POINTERS = [...ARGUMENTS, 10, 11, ...PRESERVED];
const VECTOR_REGISTERS = 32;
/** These instructions overwrite their first source. */
const DESTRUCTIVE: readonly Mnemonic[] = ["vpmadd52luq", "vpmadd52huq", "vpternlogq"];

/** The result of a vector instruction. It gets a register when its function is complete. */
export class Value {
  register = -1;
  /** The number of instructions that have yet to read this value. */
  readers = 0;
}

export type Source = Value | Memory;
/** Returns the memory at an offset from an address. */
export type Pointer = (offset: number) => Memory;

export interface MachineCode {
  readonly bytes: Uint8Array;
  /** The offset of each function's entry for callers in C. */
  readonly entries: Readonly<Record<string, number>>;
  /** The memory must have at least this many bytes. */
  readonly memory_bytes: number;
}

interface Frame {
  readonly parameters: number;
  variables: number;
  pointers: number;
  /** Each one returns its bytes. They run in order, once we know the last use of every value. */
  readonly statements: (() => Code)[];
}

/** An address, as a constant plus multiples of the function's variables. */
interface Sum {
  readonly constant: number;
  readonly terms: readonly (readonly [variable: number, factor: number])[];
}

/** Evaluates the bytecode that `plus` and `scaled` have built. */
function sumOf(address: Address): Sum {
  if (typeof address === "number") return { constant: address, terms: [] };
  const reader = new Reader(Uint8Array.from(flatten(address)));
  const stack: Sum[] = [];
  while (reader.at < reader.bytes.length) {
    if (reader.skip([OP.integer])) stack.push({ constant: reader.signed(), terms: [] });
    else if (reader.skip([OP.get])) stack.push({ constant: 0, terms: [[reader.number(), 1]] });
    else {
      const [left, right] = stack.splice(-2) as [Sum, Sum];
      if (reader.skip([OP.add]))
        stack.push({ constant: left.constant + right.constant, terms: [...left.terms, ...right.terms] });
      else if (reader.skip([OP.multiply]) && right.terms.length === 0) {
        const terms = left.terms.map(([variable, factor]) => [variable, factor * right.constant] as const);
        stack.push({ constant: left.constant * right.constant, terms });
      } else throw new Error("an address isn't a sum of multiples");
    }
  }
  return stack[0] as Sum;
}

export class X64Generator implements ControlFlow {
  readonly #bytes: number[] = [];
  readonly #starts = new Map<string, number>();
  /** The functions that were defined outside of any other. */
  readonly #exported: string[] = [];
  readonly #open: Frame[] = [];
  readonly #free = Array.from({ length: VECTOR_REGISTERS }, (_, i) => i);
  #memoryBytes = REACH;

  define(name: string, body: (...parameters: Code[]) => void, parameters = body.length) {
    if (!this.#starts.has(name)) {
      const frame: Frame = { parameters, variables: parameters, pointers: 0, statements: [] };
      this.#open.push(frame);
      body(...Array.from({ length: parameters }, (_, i) => [OP.get, i]));
      this.#open.pop();
      // A function can therefore only call earlier ones, which bounds the stack.
      if (this.#starts.has(name)) throw new Error(`${name} is defined within itself`);
      if (this.#open.length === 0 && parameters <= ARGUMENTS.length) this.#exported.push(name);
      this.#starts.set(name, this.#bytes.length);
      this.#emit([scalar.push(RBP), scalar.move64(RBP, RSP)]);
      this.#emit(scalar.moveStack(-8 * (frame.variables - parameters)));
      for (const statement of frame.statements) this.#emit(statement());
      this.#emit([scalar.leave(), scalar.return()]);
    }
    return (...addresses: Address[]): void => {
      if (addresses.length !== parameters) throw new Error(`${name} takes ${parameters} addresses`);
      for (const address of addresses.toReversed())
        this.#add([this.#compute(RCX, address), scalar.push(RCX)]);
      this.#transfer(() => [this.#call(name), scalar.moveStack(8 * parameters)]);
    };
  }

  keepAddress(address: Address): Code {
    const variable = this.#frame.variables++;
    this.#add([this.#compute(RCX, address), scalar.store32(this.#variable(variable), RCX)]);
    return [OP.get, variable];
  }

  loop(first: Address, end: Address, step: number, body: (address: Code) => void): void {
    const variable = this.#variable(this.#frame.variables);
    const address = this.keepAddress(first);
    let start = 0;
    this.#transfer(() => {
      start = this.#bytes.length;
      return [];
    });
    body(address);
    this.#add([this.#compute(RCX, plus(address, step)), scalar.store32(variable, RCX)]);
    this.#add([this.#compute(RDX, end), scalar.compare32(RCX, RDX)]);
    this.#transfer(() => scalar.jumpIfBelow(start - this.#bytes.length));
  }

  /**
   * Returns a pointer to an address, or to the address that is stored at a place in memory. A function that has
   * pointers can't have calls, loops or variables, which use the same registers.
   */
  pointer(address: Address | Memory): Pointer {
    const base = POINTERS[this.#frame.pointers++];
    if (base === undefined) throw new RangeError("a function has too many pointers");
    this.#frame.statements.push(this.#confine(base, address));
    return (displacement) => {
      if (!(displacement >= 0 && displacement + VECTOR_BYTES <= REACH))
        throw new RangeError(`the offset ${displacement} is out of a pointer's reach`);
      return { base, displacement };
    };
  }

  /** Returns the 64-bit number at a fixed address, in all lanes. */
  fixed(address: number): Memory {
    if (!(address >= 0)) throw new RangeError(`${address} isn't an address`);
    this.#memoryBytes = Math.max(this.#memoryBytes, address + VECTOR_BYTES);
    return { base: RDI, displacement: address, isBroadcast: true };
  }

  /** Asks the CPU to cache `bytes` bytes from the address that is stored in `entry`. */
  prefetch(entry: Memory, bytes: number): void {
    const confine = this.#confine(RAX, entry);
    const lines = Array.from({ length: Math.ceil((bytes - 8) / VECTOR_BYTES) + 1 }, (_, line) =>
      scalar.prefetch({ base: RAX, displacement: Math.min(VECTOR_BYTES * line, bytes - 8) }),
    );
    this.#frame.statements.push(() => [confine(), lines]);
  }

  /** Emits a vector instruction. Without sources, it reads its own register, as `vpxorq` does to make a 0. */
  compute(mnemonic: Mnemonic, sources: readonly Source[], immediate?: number): Value {
    const result = new Value();
    for (const source of sources) if (source instanceof Value) source.readers++;
    this.#frame.statements.push(() => {
      const [first] = sources;
      const isDestructive = DESTRUCTIVE.includes(mnemonic);
      // A destructive instruction works on a copy if its first source is needed again.
      const needsCopy = isDestructive && first instanceof Value && first.readers > 1;
      if (needsCopy) result.register = this.#allocate();
      // Release the first source last, so that the result takes its register.
      const operands = sources
        .toReversed()
        .map((source) => this.#read(source))
        .toReversed();
      if (!needsCopy) result.register = this.#allocate();
      const { register } = result;
      if (result.readers === 0) this.#free.push(register);
      const copy = needsCopy ? vector("vmovdqu64", [register, operands[0] ?? 0]) : [];
      const rest = operands.length === 0 ? [register, register] : operands.slice(Number(isDestructive));
      return [copy, vector(mnemonic, [register, ...rest], immediate)];
    });
    return result;
  }

  store(mnemonic: Mnemonic, to: Memory, value: Value, immediate?: number): void {
    value.readers++;
    this.#frame.statements.push(() => vector(mnemonic, [this.#read(value), to], immediate));
  }

  /** Adds the entries for callers in C, which take the memory's start, the limit, and four addresses. */
  compile(): MachineCode {
    const entries = this.#exported.map((name) => {
      const entry = this.#bytes.length;
      this.#emit([...PRESERVED, ...ARGUMENTS.toReversed()].map(scalar.push));
      this.#emit([this.#call(name), scalar.moveStack(8 * ARGUMENTS.length), scalar.vzeroupper()]);
      this.#emit([PRESERVED.toReversed().map(scalar.pop), scalar.return()]);
      return [name, entry];
    });
    const bytes = Uint8Array.from(this.#bytes);
    return { bytes, entries: Object.fromEntries(entries), memory_bytes: this.#memoryBytes };
  }

  get #frame(): Frame {
    const frame = this.#open.at(-1);
    if (frame === undefined) throw new Error("a statement is outside of every function");
    return frame;
  }

  #emit(code: Code): void {
    flatten(code, this.#bytes);
  }

  /** Adds scalar code, which may overwrite the registers of pointers. */
  #add(code: Code): void {
    if (this.#frame.pointers > 0) throw new Error("a function with pointers must be straight-line code");
    this.#frame.statements.push(() => code);
  }

  /** Adds a call, a jump or its target, which no pointer or value survives. */
  #transfer(statement: () => Code): void {
    this.#add([]);
    this.#frame.statements.push(() => {
      if (this.#free.length < VECTOR_REGISTERS) throw new Error("a value lives across a call or a loop");
      return statement();
    });
  }

  /** Returns a call from the current end of the code. */
  #call(name: string): Code {
    const start = this.#starts.get(name);
    if (start === undefined) throw new Error(`there is no function ${name}`);
    return scalar.call(start - this.#bytes.length);
  }

  /** Parameters lie above the return address, and the other variables below the saved RBP. */
  #variable(index: number): Memory {
    const { parameters } = this.#frame;
    return { base: RBP, displacement: index < parameters ? 16 + 8 * index : -8 * (index - parameters + 1) };
  }

  /** Returns code that puts an address into a register. It overwrites RAX. */
  #compute(register: number, address: Address): Code {
    const { constant, terms } = sumOf(address);
    const additions = terms.map(([variable, factor]) =>
      factor === 1
        ? scalar.add32(register, this.#variable(variable))
        : [scalar.multiply32(RAX, this.#variable(variable), factor), scalar.add32(register, RAX)],
    );
    return [scalar.set32(register, constant), additions];
  }

  #confine(register: number, address: Address | Memory): () => Code {
    const isStored = typeof address === "object" && "base" in address;
    const load = isStored ? scalar.load32(register, address) : this.#compute(register, address);
    const limit = [scalar.compare32(register, RSI), scalar.moveIfAbove32(register, RSI)];
    return () => [load, limit, scalar.add64(register, RDI)];
  }

  #allocate(): number {
    const register = this.#free.pop();
    if (register === undefined) throw new RangeError("a function needs too many vector registers");
    return register;
  }

  /** Returns a source's operand, and frees its register if this is its last use. */
  #read(source: Source): number | Memory {
    if (!(source instanceof Value)) return source;
    if (--source.readers === 0) this.#free.push(source.register);
    return source.register;
  }
}
