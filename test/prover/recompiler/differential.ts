// Compiles circom programs, and compares their recompiled calculators with the unmodified ones.

import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bytesToNumberLE } from "@noble/curves/utils.js";
import { loadCalculator } from "../../../prover/calculator/calculator.ts";
import { CURVES, perCurve } from "../../../prover/common/curve-parameters.ts";
import { type CurveName, ELEMENT_BYTES, WITNESS_HEAD_BYTES } from "../../../prover/files/binary-files.ts";
import { recompile } from "../../../prover/recompiler/recompile.ts";
import { readSignals } from "../../../src/proofs/inputs/signal-input.ts";
import type { Random } from "../../proofs/random.ts";

const PACKAGES = join(import.meta.dirname, "../../../node_modules");

/**
 * Compiles a circom program, and returns its wasm witness calculator. Optimizations are off, so the witness
 * contains every signal. The source may include files from `circomlib/`.
 */
export const compileCircom = (...args: Parameters<typeof compileCircuit>): Buffer =>
  compileCircuit(...args).wasm;

/** Like `compileCircom`, but also returns the constraints. */
export function compileCircuit(
  source: string,
  prime = "bn128",
  compiler = join(PACKAGES, "circom2/cli.js"),
): Record<"wasm" | "r1cs", Buffer> {
  // circom runs in WASI, and can open only files below its working directory.
  const cwd = mkdtempSync(join(tmpdir(), "troika-circom-"));
  try {
    writeFileSync(join(cwd, "main.circom"), source);
    if (source.includes("circomlib/"))
      cpSync(join(PACKAGES, "circomlib/circuits"), join(cwd, "circomlib"), { recursive: true });
    // The circom compiler is itself WebAssembly. Use --liftoff-only, because for programs this small, V8
    // would spend longer optimizing the compiler than running it.
    // Early versions of circom have no --prime.
    const options = ["--wasm", "--r1cs", "--O0", ...(prime === "bn128" ? [] : ["--prime", prime])];
    execFileSync(process.execPath, ["--liftoff-only", compiler, "main.circom", ...options], {
      cwd,
      stdio: "pipe",
    });
    return { wasm: readFileSync(join(cwd, "main_js/main.wasm")), r1cs: readFileSync(join(cwd, "main.r1cs")) };
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

export interface CalculatorPair {
  original(input: object): Uint8Array;
  recompiled(input: object): Uint8Array;
  /**
   * Describes the first witness value that differs, if any. Throws if either calculator rejects the input.
   */
  difference(input: object): string | undefined;
}

export async function calculatorPair(wasm: Uint8Array): Promise<CalculatorPair> {
  const calculator = await loadCalculator(wasm, { original: true });
  if (calculator === undefined) throw new Error("the calculator is from circom 1");
  const module = recompile(wasm);
  const original = (input: object) => calculator.calculate(readSignals(input, "input"));
  const recompiled = (input: object) => calculator.calculateWith(module, readSignals(input, "input"));
  function difference(input: object): string | undefined {
    const [expected, actual] = [original(input), recompiled(input)];
    if (Buffer.compare(expected, actual) === 0) return undefined;
    const index = Math.floor(
      (expected.findIndex((byte, i) => byte !== actual[i]) - WITNESS_HEAD_BYTES) / ELEMENT_BYTES,
    );
    const start = WITNESS_HEAD_BYTES + index * ELEMENT_BYTES;
    const valueIn = (witness: Uint8Array) => bytesToNumberLE(witness.subarray(start, start + ELEMENT_BYTES));
    return `value ${index} is ${valueIn(actual)} instead of ${valueIn(expected)}`;
  }
  return { original, recompiled, difference };
}

const reduced = (value: bigint, prime: bigint): bigint => ((value % prime) + prime) % prime;

/** The values at which either calculator changes its representation or its algorithm, and their neighbors. */
export const edgeValues: (curve: CurveName) => readonly bigint[] = perCurve((curve) => {
  const { ORDER, BITS } = CURVES[curve].Fr;
  const exponents = [1, 6, 12, 30, 31, 32, 59, 60, 62, 63, 64, 126, 127, 128, 192, 252, 253, BITS - 1];
  const values = [0n, 60n, BigInt(BITS), ORDER / 2n, ...exponents.map((n) => 1n << BigInt(n))]
    .flatMap((n) => [n - 1n, n, n + 1n])
    .flatMap((n) => [reduced(n, ORDER), reduced(-n, ORDER)]);
  return [...new Set(values)];
});

export function randomElement({ pick, below, bigBelow }: Random, curve: CurveName): bigint {
  const { ORDER, BITS } = CURVES[curve].Fr;
  const power = 1n << BigInt(below(BITS + 1));
  const magnitude = pick([
    bigBelow(4n),
    bigBelow(300n),
    pick(edgeValues(curve)),
    power - bigBelow(2n),
    bigBelow(power),
    bigBelow(1n << 64n),
    bigBelow(ORDER),
  ]);
  return reduced(pick([1n, 1n, 1n, -1n]) * magnitude, ORDER);
}
