// Encodes the few x64 instructions that the IFMA kernel needs (Intel's Software Developer's Manual, volume 2,
// chapter 2). All vector instructions work on 512-bit registers. Displacements always take 32 bits.

import type { Code } from "../generator.ts";

export const [RAX, RCX, RDX, RBX, RSP, RBP, RSI, RDI] = [0, 1, 2, 3, 4, 5, 6, 7] as const;

export interface Memory {
  /** The number of a general register. */
  readonly base: number;
  readonly displacement: number;
  /** Reads one 64-bit number into all lanes. */
  readonly isBroadcast?: boolean;
}

/** A register's number, or a place in memory. */
export type Operand = number | Memory;

const int32 = (value: number): Code => [0, 8, 16, 24].map((shift) => (value >> shift) & 255);

function modRm(register: number, operand: Operand): Code {
  const field = (register & 7) << 3;
  if (typeof operand === "number") return [0xc0 | field | (operand & 7)];
  const base = operand.base & 7;
  return [0x80 | field | base, base === RSP ? [0x24] : [], int32(operand.displacement)];
}

/** Encodes an instruction on 32-bit general registers, or on 64-bit ones if `isWide`. */
function general(opcode: Code, register: number, operand: Operand, isWide = false): Code {
  const other = typeof operand === "number" ? operand : operand.base;
  const rex = (Number(isWide) << 3) | ((register >> 3) << 2) | (other >> 3);
  return [rex === 0 ? [] : [0x40 | rex], opcode, modRm(register, operand)];
}

/** Writing to a 32-bit register clears the upper half of its 64 bits. */
export const scalar = {
  set32: (to: number, value: number): Code => [general([0xc7], 0, to), int32(value)],
  load32: (to: number, from: Memory): Code => general([0x8b], to, from),
  store32: (to: Memory, from: number): Code => general([0x89], from, to),
  add32: (to: number, from: Operand): Code => general([0x03], to, from),
  multiply32: (to: number, from: Memory, by: number): Code => [general([0x69], to, from), int32(by)],
  compare32: (left: number, right: Operand): Code => general([0x3b], left, right),
  moveIfAbove32: (to: number, from: number): Code => general([0x0f, 0x47], to, from),
  move64: (to: number, from: number): Code => general([0x8b], to, from, true),
  add64: (to: number, from: number): Code => general([0x03], to, from, true),
  moveStack: (bytes: number): Code => [general([0x81], 0, RSP, true), int32(bytes)],
  push: (register: number): Code => general([0xff], 6, register),
  pop: (register: number): Code => general([0x8f], 0, register),
  prefetch: (from: Memory): Code => general([0x0f, 0x18], 1, from),
  /** The distance of a jump or a call counts from the start of its instruction. */
  jumpIfBelow: (distance: number): Code => [0x0f, 0x82, int32(distance - 6)],
  call: (distance: number): Code => [0xe8, int32(distance - 5)],
  leave: (): Code => [0xc9],
  return: (): Code => [0xc3],
  vzeroupper: (): Code => [0xc5, 0xf8, 0x77],
};

const PREFIX = { "66": 1, F3: 2 };
const MAP = { "0F": 1, "0F38": 2, "0F3A": 3 };

/** Each instruction's prefix, opcode map, opcode and W bit. A shift also has an extension of its opcode. */
const VECTOR = {
  vmovdqu64: ["F3", "0F", 0x6f, 1],
  "vmovdqu64 store": ["F3", "0F", 0x7f, 1],
  vpbroadcastq: ["66", "0F38", 0x59, 1],
  vbroadcasti32x4: ["66", "0F38", 0x5a, 0],
  vbroadcasti64x4: ["66", "0F38", 0x5b, 1],
  vinserti32x4: ["66", "0F3A", 0x38, 0],
  vinserti64x4: ["66", "0F3A", 0x3a, 1],
  vextracti32x4: ["66", "0F3A", 0x39, 0],
  vextracti64x4: ["66", "0F3A", 0x3b, 1],
  vpunpcklqdq: ["66", "0F", 0x6c, 1],
  vpunpckhqdq: ["66", "0F", 0x6d, 1],
  vpaddq: ["66", "0F", 0xd4, 1],
  vpsubq: ["66", "0F", 0xfb, 1],
  vpandq: ["66", "0F", 0xdb, 1],
  vpxorq: ["66", "0F", 0xef, 1],
  vpternlogq: ["66", "0F3A", 0x25, 1],
  vpsllq: ["66", "0F", 0x73, 1, 6],
  vpsrlq: ["66", "0F", 0x73, 1, 2],
  vpsraq: ["66", "0F", 0x72, 1, 4],
  vpmullq: ["66", "0F38", 0x40, 1],
  vpmadd52luq: ["66", "0F38", 0xb4, 1],
  vpmadd52huq: ["66", "0F38", 0xb5, 1],
  vcvtpd2qq: ["66", "0F", 0x7b, 1],
  vcvtqq2pd: ["F3", "0F", 0xe6, 1],
  vmulpd: ["66", "0F", 0x59, 1],
} as const;

export type Mnemonic = keyof typeof VECTOR;

/**
 * Encodes a vector instruction with the EVEX prefix.
 *
 * @param operands The destination comes first, except that a store names its register before the memory.
 */
export function vector(mnemonic: Mnemonic, operands: readonly Operand[], immediate?: number): Code {
  const [prefix, map, opcode, w, extension] = VECTOR[mnemonic];
  const registers = [...(extension === undefined ? [] : [extension]), ...operands];
  const last = registers.pop() ?? 0;
  const [first = 0, second = 0] = registers.map(Number);
  const [other, isBroadcast] = typeof last === "number" ? [last] : [last.base, last.isBroadcast];
  // The prefix stores the upper bits of the register numbers inverted.
  const inverted = (register: number, bit: number, position: number) => ((~register >> bit) & 1) << position;
  const LENGTH_512 = 0x40;
  return [
    0x62,
    inverted(first, 3, 7) | inverted(other, 4, 6) | inverted(other, 3, 5) | inverted(first, 4, 4) | MAP[map],
    (w << 7) | ((~second & 15) << 3) | 4 | PREFIX[prefix],
    LENGTH_512 | (isBroadcast ? 0x10 : 0) | inverted(second, 4, 3),
    opcode,
    modRm(first, last),
    immediate ?? [],
  ];
}
