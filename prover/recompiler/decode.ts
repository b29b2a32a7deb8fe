// Decodes and pattern-matches the instructions that circom emits.

import { flatten } from "../common/generator.ts";
import { Reader } from "../common/wasm-binary.ts";
import { type Code, OP } from "./instructions.ts";

/** The calculator contains something that the recompiler doesn't handle, so it must run unchanged. */
export class Unrecognized extends Error {}

export function recognize(condition: unknown, what: string): asserts condition {
  if (!condition) throw new Unrecognized(`unrecognized ${what}`);
}

export const isMemoryAccess = (opcode: number): boolean => opcode >= OP.load32 && opcode < OP.memorySize;
const isArithmetic = (opcode: number): boolean => opcode > OP.constDouble && opcode <= 0xbf;

const NO_IMMEDIATE = new Set<number>([OP.unreachable, OP.else, OP.end, OP.return, OP.drop]);
const ONE_IMMEDIATE = new Set<number>([
  ...[OP.block, OP.loop, OP.if, OP.branch, OP.branchIf, OP.call],
  ...[OP.get, OP.set, OP.tee, OP.memorySize, OP.memoryGrow, OP.const64],
]);

export interface Decoded {
  readonly opcode: number;
  /** The instruction's last immediate operand, or 0 if it has none. */
  readonly immediate: number;
  readonly code: Code;
}

export function readInstruction(reader: Reader): Decoded {
  const start = reader.at;
  const opcode = reader.bytes.readUInt8(reader.at++);
  let immediate = 0;
  if (opcode === OP.const32) immediate = reader.signed();
  else if (ONE_IMMEDIATE.has(opcode)) immediate = reader.number();
  else if (isMemoryAccess(opcode) || opcode === OP.callIndirect) {
    reader.number();
    immediate = reader.number();
  } else recognize(NO_IMMEDIATE.has(opcode) || isArithmetic(opcode), "instruction");
  const code: number[] = [];
  for (let at = start; at < reader.at; at++) code.push(reader.bytes[at] ?? 0);
  return { opcode, immediate, code };
}

/** Splits a function's body into the declaration of its locals, and its instructions. */
export function decodeFunction(body: Uint8Array): { locals: Code; instructions: Decoded[] } {
  const reader = new Reader(body);
  for (let numbers = 2 * reader.number(); numbers > 0; numbers--) reader.number();
  const locals = [...body.subarray(0, reader.at)];
  const instructions: Decoded[] = [];
  while (reader.at < body.length) instructions.push(readInstruction(reader));
  return { locals, instructions };
}

/** Stands for any immediate operand in a pattern. */
export const ANY = -1;

/**
 * Matches `pattern` at the reader's position. On success, it advances past the match and returns the operand
 * captured by each `ANY`.
 */
export function match(reader: Reader, ...pattern: Code): number[] | undefined {
  const start = reader.at;
  const found: number[] = [];
  const bytes = flatten(pattern);
  for (const [i, byte] of bytes.entries()) {
    if (byte === ANY) found.push(bytes[i - 1] === OP.const32 ? reader.signed() >>> 0 : reader.number());
    else if (!reader.skip([byte])) {
      reader.at = start;
      return undefined;
    }
  }
  return found;
}
