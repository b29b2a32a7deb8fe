// The container format of a WebAssembly module (WebAssembly Core Specification, chapter 5).

import { flatten, unsigned } from "./generator.ts";

export const SECTION = {
  custom: 0,
  type: 1,
  import: 2,
  function: 3,
  table: 4,
  memory: 5,
  export: 7,
  element: 9,
  code: 10,
  data: 11,
};
export const HEAD_BYTES = 8;
export const PAGE_BYTES = 65_536;

/** A cursor over a module's bytes. Reading past the end throws `RangeError`. */
export class Reader {
  at = 0;
  readonly bytes: Buffer;

  constructor(bytes: Uint8Array) {
    this.bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** Reads an unsigned LEB128 number. */
  number(): number {
    for (let value = 0, weight = 1; ; weight *= 128) {
      const byte = this.bytes.readUInt8(this.at++);
      value += (byte & 127) * weight;
      if (byte < 128) return value;
    }
  }

  /** Reads a signed LEB128 number of up to 32 bits. */
  signed(): number {
    const [start, value] = [this.at, this.number()];
    const unusedBits = Math.max(0, 32 - 7 * (this.at - start));
    return (value << unusedBits) >> unusedBits;
  }

  /** Skips the given bytes if they come next, and returns whether they did. */
  skip(expected: readonly number[]): boolean {
    const matches = expected.every((byte, i) => byte === this.bytes[this.at + i]);
    if (matches) this.at += expected.length;
    return matches;
  }

  /** Reads a length and that many bytes. */
  sized(): Buffer {
    const length = this.number();
    this.at += length;
    if (!(this.at <= this.bytes.length)) throw new RangeError("the module is truncated");
    return this.bytes.subarray(this.at - length, this.at);
  }
}

/** Prefixes the parts with their total length. */
export function sized(...parts: Uint8Array[]): Uint8Array[] {
  return [Buffer.from(flatten(unsigned(parts.reduce((sum, { length }) => sum + length, 0)))), ...parts];
}
