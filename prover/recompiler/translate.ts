// Translates one of a circuit's templates or functions, in a single pass.
//
// For `z = x + y`, circom emits `add(&temporary, &x, &y); copy(&z, &temporary)`. The translator keeps such
// addresses on a symbolic stack until it sees what uses them. A call to circom's library becomes an operation
// on words. Any other instruction receives the original operands, so control flow and the bookkeeping for
// components remain as they are.
//
// Temporary values are still stored, although nothing seems to read them. When a function returns a shorter
// array than its caller expects, circom copies whatever follows it on the stack, and the witness must be the
// same even then. circom-ecdsa contains such calls.

import { flatten, unsigned } from "../common/generator.ts";
import { Reader } from "../common/wasm-binary.ts";
import { type CircomFunction, isUnary, LIBRARY, OPERATORS, type Operator } from "./circom-module.ts";
import { ANY, type Decoded, isMemoryAccess, match, readInstruction, recognize } from "./decode.ts";
import { FAST_PATHS, type Operation } from "./fast-paths.ts";
import {
  add32,
  type Code,
  call,
  choose,
  eq32,
  int32,
  int64,
  type Local,
  load,
  local,
  narrow,
  ne,
  OP,
  set,
  store,
  TYPE,
  tee,
  widen,
} from "./instructions.ts";
import { constant, evaluate, isConstant, type Linear, plus, times, variable } from "./linear.ts";
import { cellAt, type Layout, ONE_FIFTH, SLOT_BYTES } from "./representation.ts";
import { callRoutine, type Target } from "./routines.ts";

/**
 * The maximum function sizes, in bytes, for inlining fast paths. The limit is lower outside loops, because
 * long straight-line code is seldom hot. Even loops have a limit, because V8's optimizer needs too much time
 * and memory for very large functions.
 */
const INLINING_LIMITS = { everywhere: 4_000, inLoops: 200_000 };
const OPERATOR_AT = new Map(
  Object.entries(OPERATORS).map(([name, position]) => [position, name as Operator]),
);
const UNUSED = int64(0);

/** The words of the circuit's constants, by the addresses of their slots. */
export type Constants = ReadonlyMap<number, bigint>;

/** An operand whose code hasn't been emitted yet. */
interface Operand extends Linear {
  /**
   * Set if this operand is the address of an operator's result. The code computes and stores that result, and
   * leaves its word on the stack.
   */
  readonly result?: Code;
}

/** A cell's address, split into the base and the constant offset that load and store instructions take. */
interface Cell {
  readonly base: Code;
  readonly offset: number;
}

const addressOf = ({ base, offset }: Cell): Code => (offset === 0 ? base : add32(base, int32(offset)));
const isPure = ({ terms }: Linear): boolean => terms.every((term) => term.local !== undefined);

export function cellOfSlot(layout: Layout, slot: Linear): Code {
  return evaluate(plus(times(slot, constant(ONE_FIFTH)), constant(cellAt(layout, 0))));
}

interface Frame {
  readonly bytes: number;
  /** The locals that point to the variables, the temporary values and, in a template, the signals. */
  readonly pointers: readonly number[];
}

/**
 * Parses the prologue with which a circuit's templates and functions set up their stack frame. Returns
 * undefined for any other function.
 */
export function frameOf({ body, parameters }: CircomFunction): Frame | undefined {
  const reader = new Reader(body);
  const prologue = match(
    reader,
    [1, ANY, TYPE.i32],
    [int32(0), OP.load32, 2, 0, OP.set, ANY],
    [OP.get, ANY, OP.const32, ANY, OP.add32, OP.set, ANY],
    [OP.const32, ANY, OP.call, ANY, OP.set, ANY],
  );
  if (prologue === undefined) return undefined;
  const [, variables = 0, , variableBytes = 0, temporaries = 0, bytes = 0] = prologue;
  recognize(variableBytes % SLOT_BYTES === 0 && bytes % SLOT_BYTES === 0, "stack frame");
  const isTemplate = parameters === 1;
  const signals = isTemplate ? match(reader, add32(local(0), int32(4)), OP.load32, 2, 0, OP.set, ANY) : [];
  recognize(signals, "template");
  return { bytes, pointers: [variables, temporaries, ...signals] };
}

class Translator {
  readonly #reader: Reader;
  readonly #target: Target;
  readonly #constants: Constants;
  readonly #output: number[] = [];
  readonly #operands: Operand[] = [];
  /** The opcodes of the enclosing blocks. */
  readonly #blocks: number[] = [];
  /** For each frame pointer, a new local that points to the corresponding cell. */
  readonly #frameCells: ReadonlyMap<number | undefined, Local>;
  readonly #destination: Local;
  readonly #a: Local;
  readonly #b: Local;

  constructor(source: CircomFunction, frame: Frame, target: Target, constants: Constants) {
    this.#reader = new Reader(source.body);
    this.#target = target;
    this.#constants = constants;
    const [declared = 0] = match(this.#reader, 1, ANY, TYPE.i32) ?? [];
    let next = source.parameters + declared;
    this.#frameCells = new Map(frame.pointers.map((pointer) => [pointer, local(next++)]));
    this.#destination = local(next++);
    this.#emit([2, unsigned(next - source.parameters), TYPE.i32, 2, TYPE.i64]);
    this.#a = local(next++);
    this.#b = local(next++);
  }

  run(): Buffer {
    while (this.#reader.at < this.#reader.bytes.length) {
      const instruction = readInstruction(this.#reader);
      const position = instruction.opcode === OP.call ? instruction.immediate - this.#target.library : -1;
      if (position >= 0 && position < LIBRARY.length) this.#translateCall(position);
      else if (instruction.opcode !== OP.block || !this.#translateArrayCopy()) {
        const operand = this.#defer(instruction);
        if (operand) this.#operands.push(operand);
        else this.#passThrough(instruction);
      }
    }
    return Buffer.from(this.#output);
  }

  /** Evaluates address arithmetic symbolically. Returns undefined for any other instruction. */
  #defer({ opcode, immediate, code }: Decoded): Linear | undefined {
    if (opcode === OP.const32) return constant(immediate);
    if (opcode === OP.get) return variable(code, immediate);
    if ((opcode === OP.add32 || opcode === OP.mul32) && this.#operands.length >= 2) {
      const [right, left] = [this.#popInteger(), this.#popInteger()];
      return opcode === OP.add32 ? plus(left, right) : times(left, right);
    }
    const top = this.#operands.at(-1);
    if (top === undefined) return undefined;
    if (opcode === OP.load32) {
      recognize(!this.#frameTermOf(top), "access to a slot");
      return variable([evaluate(this.#popInteger()), code]);
    }
    if (opcode !== OP.set && opcode !== OP.tee) return undefined;
    // Reject code that stores a constant's address in a local. We would later translate that pointer to a
    // cell, but constants have no cells.
    recognize(this.#constantAt(top) === undefined, "pointer to a constant");
    if (this.#frameCells.has(immediate)) return undefined;
    // Older versions of circom write `tee` as `set` and `get`.
    if (opcode === OP.set && !this.#reader.skip(flatten(local(immediate)))) return undefined;
    return variable(tee(local(immediate), evaluate(this.#popInteger())));
  }

  #passThrough({ opcode, immediate, code }: Decoded): void {
    if (isMemoryAccess(opcode)) {
      const isBookkeeping = opcode === OP.load32 || opcode === OP.store32;
      recognize(isBookkeeping && !this.#frameTermOf(this.#operands.at(-2)), "access to a slot");
    }
    this.#emit(code);
    if (opcode === OP.block || opcode === OP.loop || opcode === OP.if) this.#blocks.push(opcode);
    if (opcode === OP.end) this.#blocks.pop();
    const frameCell = (opcode === OP.set || opcode === OP.tee) && this.#frameCells.get(immediate);
    if (frameCell) this.#emit(set(frameCell, cellOfSlot(this.#target.layout, variable(local(immediate)))));
  }

  #translateCall(position: number): void {
    const operator = OPERATOR_AT.get(position);
    if (operator !== undefined) this.#translateOperator(operator);
    else if (position === LIBRARY.copy) this.#translateCopy();
    else if (position === LIBRARY.isTrue) this.#emit(ne(this.#wordOf(this.#pop()), 0));
    else {
      recognize(position === LIBRARY.toInt, "library call");
      const index = this.#apply("toIndex", this.#wordOf(this.#pop()), undefined, int32(0));
      this.#operands.push(variable(narrow(index)));
    }
  }

  #translateOperator(operator: Operator): void {
    const liveResults = this.#operands.filter(({ result }) => result !== undefined);
    const rightSlot = isUnary(operator) ? undefined : this.#pop();
    const leftSlot = this.#pop();
    const [left, right] = [this.#wordOf(leftSlot), rightSlot && this.#wordOf(rightSlot)];
    const slot = this.#popInteger();
    const [pointer, ...indexes] = slot.terms;
    recognize(pointer?.factor === 1 && indexes.length === 0 && isPure(slot), "destination of an operator");
    // Reject code that overwrites a temporary whose value is still pending. We read operands earlier than
    // circom does, so we would see a different value.
    recognize(!liveResults.some(({ offset }) => offset === slot.offset), "reuse of a temporary");
    const cell = this.#cellOf(slot);
    let word = this.#apply(operator, left, right, addressOf(cell));
    if (operator === "**" && rightSlot) {
      // Check at run time whether both operands are the same slot (see `selfPower` in routines.ts).
      // Evaluating the addresses a second time is safe, because it only stores the same temporary values
      // again.
      const selfPower = callRoutine(this.#target, "selfPower")(left, right ?? UNUSED, addressOf(cell));
      word = choose(eq32(evaluate(leftSlot), evaluate(rightSlot)), selfPower, word);
    }
    const stored = [set(this.#a, word), store(cell.base, cell.offset, this.#a)];
    // circom normally pushes the result's address next, as an operand for a later call. If so, defer the
    // computation, so that the call can use the word directly.
    if (this.#reader.skip(flatten(add32(pointer.code, int32(slot.offset)))))
      this.#operands.push({ ...slot, result: [stored, this.#a] });
    else this.#emit(stored);
  }

  #translateCopy(): void {
    const [source, slot] = [this.#pop(), this.#popInteger()];
    const { base, offset } = this.#cellOf(slot);
    const word = this.#wordOf(source);
    if (isConstant(source)) this.#emit(store(base, offset, word));
    else {
      const copied = this.#apply("copy", word, undefined, addressOf({ base: this.#destination, offset }));
      this.#emit(store(tee(this.#destination, base), offset, copied));
    }
  }

  /** If the block that just began is circom's loop for copying an array, replaces it with a call. */
  #translateArrayCopy(): boolean {
    const anyLocal = [OP.get, ANY];
    const head = match(
      this.#reader,
      [OP.loop, TYPE.none, anyLocal, OP.isZero32, OP.branchIf, 1],
      call(this.#target.library + LIBRARY.copy)(anyLocal, anyLocal),
    );
    const [count, to, from] = head?.map(local) ?? [];
    if (!count || !to || !from) return false;
    const advance = (bytes: Code) => [to, from].map((pointer) => set(pointer, add32(pointer, bytes)));
    const step = [set(count, [count, int32(1), OP.sub32]), advance(int32(SLOT_BYTES))];
    recognize(match(this.#reader, step, OP.branch, 0, OP.end, OP.end), "loop");
    const cellOf = (pointer: Local) => cellOfSlot(this.#target.layout, variable(pointer));
    this.#emit([
      callRoutine(this.#target, "copyArray")(widen(cellOf(from)), widen(count), cellOf(to)),
      OP.drop,
    ]);
    this.#emit([advance([count, int32(SLOT_BYTES), OP.mul32]), set(count, int32(0))]);
    return true;
  }

  /**
   * Returns code that computes an operation's result as a word, inlining the fast path if the function is
   * small enough.
   */
  #apply(operation: Operation, left: Code, right: Code | undefined, destination: Code): Code {
    const routine = callRoutine(this.#target, operation);
    const limit = this.#blocks.includes(OP.loop) ? INLINING_LIMITS.inLoops : INLINING_LIMITS.everywhere;
    const [a, b] = [this.#a, right ? this.#b : UNUSED];
    const fast = this.#reader.bytes.length <= limit && FAST_PATHS[operation]?.(a, b);
    if (!fast) return routine(left, right ?? UNUSED, destination);
    // Keep the left operand on the stack until the right operand has been evaluated, because that evaluation
    // can overwrite both locals.
    const operands = [left, right ? set(this.#b, right) : [], set(a)];
    return [operands, choose(fast.applies, fast.result, routine(a, b, destination))];
  }

  #wordOf(slot: Operand): Code {
    if (slot.result) return slot.result;
    const word = this.#constantAt(slot);
    if (word !== undefined) return int64(word);
    const { base, offset } = this.#cellOf(slot);
    return load(base, offset);
  }

  #constantAt(slot: Linear): bigint | undefined {
    return isConstant(slot) ? this.#constants.get(slot.offset >>> 0) : undefined;
  }

  #cellOf(slot: Linear): Cell {
    recognize(!isConstant(slot) && (slot.offset >>> 0) % SLOT_BYTES === 0, "address");
    const pointer = this.#frameTermOf(slot);
    const frameCell = this.#frameCells.get(pointer?.local);
    if (frameCell === undefined) return { base: cellOfSlot(this.#target.layout, slot), offset: 0 };
    const distance = { terms: slot.terms.filter((term) => term !== pointer), offset: slot.offset };
    const { terms, offset } = plus(variable(frameCell), times(distance, constant(ONE_FIFTH)));
    return { base: evaluate({ terms, offset: 0 }), offset };
  }

  #frameTermOf(address: Linear | undefined) {
    return address?.terms.find((term) => term.factor === 1 && this.#frameCells.has(term.local));
  }

  #pop(): Operand {
    const operand = this.#operands.pop();
    recognize(operand, "operand");
    return operand;
  }

  #popInteger(): Linear {
    const operand = this.#pop();
    recognize(operand.result === undefined, "use of a result");
    return operand;
  }

  /**
   * Emits `code`, after first flushing any deferred operands so that the original evaluation order is
   * preserved.
   */
  #emit(code: Code): void {
    for (const operand of this.#operands.splice(0))
      flatten([operand.result ? [operand.result, OP.drop] : [], evaluate(operand)], this.#output);
    flatten(code, this.#output);
  }
}

/** Returns the new body, or undefined if the function isn't one of the circuit's. Throws `Unrecognized`. */
export function translate(source: CircomFunction, target: Target, constants: Constants): Buffer | undefined {
  const frame = frameOf(source);
  return frame && new Translator(source, frame, target, constants).run();
}
