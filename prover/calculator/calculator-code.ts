// Reads and patches the binary of a circom witness calculator (WebAssembly Core Specification, chapter 5).
//
// circom's modular exponentiation performs 256 squarings regardless of the exponent, and big-integer
// libraries use `2 ** n` in their inner loops. The patch skips the exponent's leading zero bytes, which would
// only square the number 1. It is applied only if the function matches the expected code exactly.

import { HEAD_BYTES, PAGE_BYTES, Reader, SECTION, sized } from "../common/wasm-binary.ts";

/** A calculator starts with its field arithmetic, so we only need to search the first few functions. */
const FUNCTIONS_SEARCHED = 64;

/**
 * Finds a section by ID. The range from `start` to `end` covers its length prefix and content. Throws
 * `RangeError` if there is no such section.
 */
function sectionOf(code: Uint8Array, id: number): { start: number; end: number; content: Reader } {
  const file = new Reader(code);
  file.at = HEAD_BYTES;
  for (;;) {
    const [found, start, content] = [file.number(), file.at, file.sized()];
    if (found === id) return { start, end: file.at, content: new Reader(content) };
  }
}

function unlessMalformed<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

/**
 * Returns the initial size of the calculator's memory, which holds all signals. `code` only needs to contain
 * the start of the file. Returns undefined for circom 1, which imports its memory.
 */
export function initialMemoryBytes(code: Uint8Array): number | undefined {
  return unlessMalformed(() => {
    const { content } = sectionOf(code, SECTION.memory);
    const [_count, _flags, pages] = [content.number(), content.number(), content.number()];
    return pages * PAGE_BYTES;
  });
}

/** An entry in the table of inputs contains a name's hash, its first signal and, except in early versions, its size. */
const ENTRY = { first: 8, size: 12, bytes: 16 };
const TABLE_ENTRIES_MIN = 256;

/** Returns the lowest signal of an input, or undefined if this segment isn't the table of inputs. */
function firstInputIn(table: Buffer, inputSize: number): number | undefined {
  const hasSizes = table.length !== TABLE_ENTRIES_MIN * ENTRY.size;
  const step = hasSizes ? ENTRY.bytes : ENTRY.size;
  if (table.length < TABLE_ENTRIES_MIN * step || table.length % step !== 0) return undefined;
  let [first, end] = [Number.POSITIVE_INFINITY, 0];
  for (let at = 0; at < table.length; at += step) {
    if (table.readBigUInt64LE(at) === 0n) continue;
    const signal = table.readUInt32LE(at + ENTRY.first);
    first = Math.min(first, signal);
    end = Math.max(end, signal + (hasSizes ? table.readUInt32LE(at + ENTRY.size) : 1));
  }
  const fits = hasSizes ? end - first === inputSize : end - first <= inputSize;
  return fits && first > 0 && first < end ? first : undefined;
}

/**
 * Counts a circuit's output values. Its signals are the constant 1, the outputs and then the inputs, whose
 * positions are in one of the data segments. Returns undefined if no segment looks like that table.
 */
export function outputSizeOf(code: Uint8Array, inputSize: number): number | undefined {
  return unlessMalformed(() => {
    const { content } = sectionOf(code, SECTION.data);
    for (let left = content.number(); left > 0; left--) {
      const [_memory, _opcode, _address, _end] = [
        content.number(),
        content.number(),
        content.signed(),
        content.number(),
      ];
      const first = firstInputIn(content.sized(), inputSize);
      if (first !== undefined) return first - 1;
    }
    return undefined;
  });
}

// The instructions of `Fr_F1m_exp(base, exponent, length, result)`, whose locals are `i` and `byte`.
const [BASE, EXPONENT, LENGTH, RESULT, I, BYTE] = [0, 1, 2, 3, 4, 5];
const [BLOCK, LOOP, IF, END] = [[0x02, 0x40], [0x03, 0x40], [0x04, 0x40], 0x0b];
const [EQZ, LT_U, GE_U, ADD, SUB, LOAD_BYTE] = [0x45, 0x49, 0x4f, 0x6a, 0x6b, [0x2d, 0, 0]];
const instruction = (opcode: number) => (index: number) => [opcode, index];
const [br, brIf, call] = [instruction(0x0c), instruction(0x0d), instruction(0x10)];
const [get, set] = [instruction(0x20), instruction(0x21)];
/** Encodes an `i32.const`. The operand is signed, so 64 and 128 need a second byte. */
const constant = (n: number) => (n < 64 ? [0x41, n] : [0x41, (n & 127) | 128, n >> 7]);
const LOCALS = Buffer.from([1, 2, 0x7f]);
/** The address at which the function keeps a copy of the base. */
const SAVED_BASE = constant(1_696);

/**
 * Returns the exponentiation code that circom 2.0 to 2.3 emits for 32-byte fields. The functions that it
 * calls are at fixed offsets from its own `index`.
 */
function knownExponentiation(index: number): Buffer {
  const [copy, multiply, square, one] = [index - 30, index - 10, index - 9, index - 3];
  const bits = [128, 64, 32, 16, 8, 4, 2, 1].flatMap((bit) => [
    [get(RESULT), get(RESULT), call(square)],
    [get(BYTE), constant(bit), GE_U, IF],
    [get(BYTE), constant(bit), SUB, set(BYTE), SAVED_BASE, get(RESULT), get(RESULT), call(multiply), END],
  ]);
  const lines = [
    [get(BASE), SAVED_BASE, call(copy), get(RESULT), call(one), get(LENGTH), set(I), BLOCK, LOOP],
    [get(I), constant(1), SUB, set(I), get(EXPONENT), get(I), ADD, LOAD_BYTE, set(BYTE)],
    ...bits,
    [get(I), EQZ, brIf(1), br(0), END, END, END],
  ];
  return Buffer.concat([LOCALS, Buffer.from(lines.flat(2))]);
}

/** `while (length >= 2 && exponent[length - 1] === 0) length--` */
const SKIP_LEADING_ZEROS = Buffer.from(
  [
    [BLOCK, LOOP, get(LENGTH), constant(2), LT_U, brIf(1)],
    [get(EXPONENT), get(LENGTH), ADD, constant(1), SUB, LOAD_BYTE, brIf(1)],
    [get(LENGTH), constant(1), SUB, set(LENGTH), br(0), END, END],
  ].flat(2),
);

/**
 * Patches the calculator's exponentiation function. Returns `code` unchanged if that function isn't
 * recognized.
 */
export function withFastExponentiation(code: Uint8Array): Uint8Array {
  const patched = unlessMalformed(() => {
    // Imported functions come first in the function index space, and all of circom 2's imports are functions.
    const imports = sectionOf(code, SECTION.import).content.number();
    const { start, end, content } = sectionOf(code, SECTION.code);
    const count = Math.min(content.number(), FUNCTIONS_SEARCHED);
    for (let i = 0; i < count; i++) {
      const [before, body] = [content.bytes.subarray(0, content.at), content.sized()];
      if (!body.equals(knownExponentiation(imports + i))) continue;
      const faster = sized(LOCALS, SKIP_LEADING_ZEROS, body.subarray(LOCALS.length));
      const bodies = sized(before, ...faster, content.bytes.subarray(content.at));
      return Buffer.concat([code.subarray(0, start), ...bodies, code.subarray(end)]);
    }
    return undefined;
  });
  return patched ?? code;
}
