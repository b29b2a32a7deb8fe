// Lets a CPU that has AVX-512, but not IFMA, run the kernel. Each IFMA instruction is replaced by a sequence of
// other instructions with the same result, and everything else is the real code.

import { readFileSync } from "node:fs";
import type { Mnemonic } from "../../../prover/common/ifma/encoding.ts";
import { type Source, type Value, X64Generator } from "../../../prover/common/ifma/x64-generator.ts";

const flags = process.platform === "linux" ? readFileSync("/proc/cpuinfo", "utf8") : "";
export const HAS_IFMA = /\bavx512ifma\b/.test(flags);
export const HAS_AVX512 = /\bavx512dq\b/.test(flags);

/** Affects the code that this thread generates, until it calls the result. */
export function emulateIfma(): () => void {
  const { compute } = X64Generator.prototype;
  X64Generator.prototype.compute = function (mnemonic, sources, immediate) {
    const op = (name: Mnemonic, operands: Source[], bits?: number) =>
      compute.call(this, name, operands, bits);
    if (!mnemonic.startsWith("vpmadd52")) return op(mnemonic, [...sources], immediate);
    const [sum, a, b] = sources as [Value, Value, Source];
    const bitsOf = (source: Source, low: number, high: number) =>
      op("vpsrlq", [op("vpsllq", [source], 64 - high)], 64 - high + low);
    if (mnemonic === "vpmadd52luq") return op("vpaddq", [sum, bitsOf(op("vpmullq", [a, b]), 0, 52)]);
    // The schoolbook product of 26-bit halves, in an order that needs few registers.
    const product = (i: number, j: number) =>
      op("vpmullq", [bitsOf(a, 26 * i, 26 * i + 26), bitsOf(b, 26 * j, 26 * j + 26)]);
    const low = op("vpsrlq", [product(0, 0)], 26);
    const middle = op("vpaddq", [op("vpaddq", [low, product(0, 1)]), product(1, 0)]);
    return op("vpaddq", [op("vpaddq", [sum, op("vpsrlq", [middle], 26)]), product(1, 1)]);
  };
  return () => {
    X64Generator.prototype.compute = compute;
  };
}
