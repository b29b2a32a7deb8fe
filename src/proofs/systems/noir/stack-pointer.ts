// Patches bb's WebAssembly module at build time to export its stack pointer. That global is the only state
// outside the module's memory, and bb-wasm.ts needs it to reset an instance. No code is changed. See chapter
// 5 of the WebAssembly 2.0 spec for the binary format.

import { concatBytes, utf8ToBytes } from "@noble/hashes/utils.js";

export const STACK_POINTER = "__stack_pointer";

const PREAMBLE_BYTES = 8;
const GLOBAL_SECTION = 6;
const EXPORT_SECTION = 7;
const GLOBAL_EXPORT = 3;
const I32_CONST = 0x41;
const END = 0x0b;

function leb128(number: number): number[] {
  return number < 128 ? [number] : [128 + (number % 128), ...leb128(Math.floor(number / 128))];
}

/**
 * Adds the export. Throws unless the stack pointer is the only mutable global, because a reset would
 * otherwise be incomplete.
 */
export function withStackPointer(module: Uint8Array): Uint8Array {
  let at = PREAMBLE_BYTES;
  function next(): number {
    const byte = module[at++] ?? 0;
    return byte < 128 ? byte : byte - 128 + 128 * next();
  }
  const mutable: number[] = [];
  while (at < module.length) {
    const [begin, section, size] = [at, next(), next()];
    const end = at + size;
    if (section === GLOBAL_SECTION) {
      for (let i = 0, count = next(); i < count; i++) {
        const [, isMutable, instruction, , last] = [next(), next(), next(), next(), next()];
        if (isMutable === 1 || instruction !== I32_CONST || last !== END) mutable.push(i);
      }
    } else if (section === EXPORT_SECTION && mutable.join() === "0") {
      const count = Uint8Array.from(leb128(next() + 1));
      const added = Uint8Array.of(STACK_POINTER.length, ...utf8ToBytes(STACK_POINTER), GLOBAL_EXPORT, 0);
      const exports = concatBytes(count, module.subarray(at, end), added);
      const head = Uint8Array.of(EXPORT_SECTION, ...leb128(exports.length));
      return concatBytes(module.subarray(0, begin), head, exports, module.subarray(end));
    }
    at = end;
  }
  throw new Error("the first global in bb's WebAssembly module is not the only mutable one");
}
