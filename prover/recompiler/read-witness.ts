// Copies the witness out of a recompiled calculator's memory.

import { CELL_BYTES, LIMBS_OFFSET, SMALL_BITS } from "./representation.ts";

export interface WitnessLocation {
  /** The address of a list that contains the signal index of each witness value. */
  readonly list: number;
  /** The address of the first signal's cell. */
  readonly cells: number;
  /** The order P of the field. */
  readonly prime: bigint;
}

/** An element is copied as eight 32-bit parts. */
const PARTS = 8;
const SMALL_HIGH_LIMIT = 1 << (SMALL_BITS - 32);

/** Fills `elements`, which must be all zeros, with 32 little-endian bytes per value. */
export function copyWitness(
  memory: ArrayBuffer,
  { list, cells, prime }: WitnessLocation,
  elements: Uint8Array,
): void {
  const primeParts = Uint32Array.from({ length: PARTS }, (_, i) =>
    Number(BigInt.asUintN(32, prime >> BigInt(32 * i))),
  );
  const [primeLow = 0, primeHigh = 0] = primeParts;
  const from = new DataView(memory);
  const to = new Uint32Array(elements.buffer, elements.byteOffset, elements.length / 4);
  for (let at = 0, entry = list; at < to.length; at += PARTS, entry += 4) {
    const cell = cells + CELL_BYTES * from.getUint32(entry, true);
    const low = from.getUint32(cell, true);
    const high = from.getInt32(cell + 4, true);
    if (high >= SMALL_HIGH_LIMIT) {
      for (let i = 0; i < PARTS; i++) to[at + i] = from.getUint32(low + LIMBS_OFFSET + 4 * i, true);
    } else if (high >= 0) {
      to[at] = low;
      to[at + 1] = high;
    } else {
      // P's lowest limb exceeds 2^60, so adding a small negative number changes only that limb.
      to.set(primeParts, at);
      to[at] = primeLow + low;
      to[at + 1] = primeHigh + high + (primeLow + low >= 2 ** 32 ? 1 : 0);
    }
  }
}
