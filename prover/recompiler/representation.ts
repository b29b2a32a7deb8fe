// How a recompiled calculator represents field elements, and where it stores them.
//
// P is the order of the scalar field of BN254 or BLS12-381. The recompiler relies on two facts about it: it
// is between 2^253 and 2^255, and its lowest 64 bits exceed 2^60.
//
// circom keeps each signal, variable and temporary value in a 40-byte *slot*, and passes the addresses of
// slots to its operators. Most values are only bits or counters, so we pass a 64-bit *word* instead:
//
// - An element from -2^60 up to 2^60 - 1 (modulo P) is *small*. Its word is that number.
// - Any other element is *large*. Its word is a tag plus the address of a slot, whose last 32 bytes contain
//   the element as four 64-bit *limbs*, fully reduced and not in Montgomery form.
//
// An element that can be small always is, so a small and a large element are never equal.
//
// Each slot's word is stored in an 8-byte *cell*, in a separate array. Small values therefore touch only a
// fifth of the pages, which matters because every witness starts with fresh memory. A cell's word refers
// either to its own slot or to a constant, so overwriting one variable never changes another.
//
//     | circom's tables | signals | components | constants | scratch | stack | cells |
//
// Everything up to the constants stays where circom put it. The cells end exactly where the memory does, so a
// stack overflow traps.
//
// This layout causes two known differences from the original. Very deep recursion traps, because the stack
// can't grow. And circom doesn't check array indexes, so one that points beyond the signals or the stack
// reads different garbage.

import { PAGE_BYTES } from "../common/wasm-binary.ts";

export const SMALL_BITS = 60;
export const SMALL_LIMIT = 1n << BigInt(SMALL_BITS);
/**
 * Tags the word of a large constant. A constant's limbs never change, so an assignment can copy just the
 * word.
 */
export const CONSTANT_TAG = 1n << 62n;
export const VARIABLE_TAG = CONSTANT_TAG + (1n << 32n);

export const SLOT_BYTES = 40;
export const CELL_BYTES = 8;
export const LIMBS_OFFSET = 8;
export const SLOT_TO_CELL_RATIO = SLOT_BYTES / CELL_BYTES;
/**
 * The inverse of 5 modulo 2^32. Multiplying by it converts a distance between slots into the distance between
 * their cells. Unlike a division, it distributes over the terms of an address, so most of it is
 * constant-folded.
 */
export const ONE_FIFTH = 0xcccccccd | 0;
/**
 * The extra stack space for recursive calls, in slots. A much larger stack would make V8 run a garbage
 * collection for every new instance.
 */
const RECURSION_SLOTS = 50_000;

/**
 * The start address of each memory region. The distance between any two slots that have cells is a multiple
 * of 40 bytes.
 */
export interface Layout {
  readonly signals: number;
  readonly scratch: number;
  readonly stack: number;
  readonly cells: number;
  readonly pages: number;
}

/**
 * Appends our regions to circom's static data, which ends at `dataEnd`.
 *
 * @param frameBytes The total size of one stack frame for each template and function.
 */
export function planMemory(
  signals: number,
  dataEnd: number,
  scratchSlots: number,
  frameBytes: number,
): Layout {
  const staticSlots = Math.ceil((dataEnd - signals) / SLOT_BYTES);
  const slots = staticSlots + scratchSlots + Math.ceil(frameBytes / SLOT_BYTES) + RECURSION_SLOTS;
  const scratch = signals + staticSlots * SLOT_BYTES;
  const pages = Math.ceil((signals + slots * (SLOT_BYTES + CELL_BYTES)) / PAGE_BYTES);
  const cells = pages * PAGE_BYTES - slots * CELL_BYTES;
  return { signals, scratch, stack: scratch + scratchSlots * SLOT_BYTES, cells, pages };
}

/** Maps a slot's address to its cell's address, modulo 2^32. */
export function cellAt({ signals, cells }: Layout, slot: number): number {
  return (cells + Math.imul(slot - signals, ONE_FIFTH)) >>> 0;
}

export function wordOfConstant(element: bigint, slot: number, prime: bigint): bigint {
  if (element < SMALL_LIMIT) return element;
  return element >= prime - SMALL_LIMIT ? element - prime : CONSTANT_TAG + BigInt(slot);
}
