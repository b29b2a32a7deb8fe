// Compares recompiled calculators with circom's own. `npm run trial -- recompiler` tries many more programs.

import { readFileSync } from "node:fs";
import { numberToBytesLE } from "@noble/curves/utils.js";
import { beforeAll, describe, expect, test } from "vitest";
import { CURVE_NAMES, CURVES } from "../../../prover/common/curve-parameters.ts";
import { SECTION } from "../../../prover/common/wasm-binary.ts";
import type { CurveName } from "../../../prover/files/binary-files.ts";
import { LIBRARY, OPERATORS, parseCalculator } from "../../../prover/recompiler/circom-module.ts";
import { Unrecognized } from "../../../prover/recompiler/decode.ts";
import { OP } from "../../../prover/recompiler/instructions.ts";
import { recompile } from "../../../prover/recompiler/recompile.ts";
import { builtInFiles } from "../../../worker-sim/prover/files/built-in-files.ts";
import { CIRCUITS, type CircuitName, circuitFiles } from "../../circuits/index.ts";
import { seeded } from "../../proofs/random.ts";
import {
  type CalculatorPair,
  calculatorPair,
  compileCircom,
  edgeValues,
  randomElement,
} from "./differential.ts";
import { OPERATORS_CIRCUIT, operatorsInput, PAIRS } from "./operators.ts";
import { compareRandomPrograms } from "./programs.ts";

const SEED = Number(process.env.SEED ?? 1);
const TIMEOUT_MS = 120_000;

function expectSameOnRandomValues(pair: CalculatorPair, curve: CurveName, batches: number): void {
  const random = seeded(SEED);
  const value = () => randomElement(random, curve);
  for (let batch = 0; batch < batches; batch++)
    expect(pair.difference(operatorsInput(value, value))).toBeUndefined();
}

describe.each(CURVE_NAMES)("operators on %s", { timeout: TIMEOUT_MS }, (curve) => {
  let pair: CalculatorPair;
  beforeAll(async () => {
    pair = await calculatorPair(compileCircom(OPERATORS_CIRCUIT, curve));
  }, TIMEOUT_MS);

  test("every operator matches circom's on every pair of edge values", () => {
    const edges = edgeValues(curve);
    expect(edges.length).toBeLessThanOrEqual(PAIRS);
    const edge = (i: number) => edges[i] ?? 0n;
    for (const x of edges) expect(pair.difference(operatorsInput(() => x, edge)), `x = ${x}`).toBeUndefined();
  });

  test("every operator matches circom's on random values", () => {
    expectSameOnRandomValues(pair, curve, 30);
  });

  test("every operator matches that of circom 2.3", async () => {
    // circom 2.3.0 compiled these files from OPERATORS_CIRCUIT, with --O0.
    const wasm = readFileSync(new URL(`circom-2.3/operators.${curve}.wasm`, import.meta.url));
    expectSameOnRandomValues(await calculatorPair(wasm), curve, 5);
  });

  test.each([
    [1, "divide by zero"],
    [2, "divide by zero"],
    [3, "Assert Failed"],
  ])("with the input failure = %i, both calculators throw %j", (failure, message) => {
    const input = operatorsInput(BigInt, BigInt, failure);
    expect(() => pair.original(input)).toThrow(message);
    expect(() => pair.recompiled(input)).toThrow(message);
  });
});

test.each(CURVE_NAMES)(
  "random programs produce identical witnesses on %s",
  { timeout: TIMEOUT_MS },
  async (curve) => {
    expect(await compareRandomPrograms(curve, SEED, 5)).toEqual([]);
  },
);

test.each<CircuitName>(["mul", "shapes", "bits", "bus", "busarr", "grid"])(
  "the %s circuit produces an identical witness",
  async (name) => {
    const { difference } = await calculatorPair(readFileSync(circuitFiles(name).wasm));
    expect(difference(CIRCUITS[name].input)).toBeUndefined();
  },
);

test("circomlib's Poseidon produces an identical witness", async () => {
  const { difference } = await calculatorPair(readFileSync(builtInFiles("preimage").wasm));
  expect(difference({ preimage: ["1", "-2"], context: "3" })).toBeUndefined();
});

test("a stack overflow fails instead of overwriting signals", { timeout: TIMEOUT_MS }, async () => {
  const { difference, original, recompiled } = await calculatorPair(
    compileCircom(`pragma circom 2.1.0;
      function deep(n) { var frame[2000]; frame[n] = n << 100; if (n == 0) { return 0; } return deep(n - 1) + frame[n]; }
      template Main() { signal input depth; signal output out; out <-- deep(depth); }
      component main = Main();`),
  );
  expect(difference({ depth: 20 })).toBeUndefined();
  expect(() => original({ depth: 28 })).not.toThrow();
  expect(() => recompiled({ depth: 28 })).toThrow("out of bounds");
});

describe("recognizing calculators", () => {
  const wasm = readFileSync(circuitFiles("mul").wasm);
  const { functions, importCount, sections } = parseCalculator(wasm);
  const code = sections.get(SECTION.code) ?? expect.unreachable();
  const exported = (name: string) => functions.findIndex(({ exportName }) => exportName === name);
  const callTo = (position: number) => [OP.call, importCount + position];

  /** Returns a copy of the calculator, with some bytes of one function replaced. */
  function changedAt(position: number, before: readonly number[], after: readonly number[]): Buffer {
    const body = functions.at(position)?.body ?? Buffer.alloc(0);
    expect(body.includes(Buffer.from(before))).toBe(true);
    const changed = Buffer.from(wasm);
    const start = body.byteOffset - code.byteOffset + wasm.indexOf(code);
    changed.set(after, start + body.indexOf(Buffer.from(before)));
    return changed;
  }

  test.each([
    ["a modified library", OPERATORS["+"], [OP.add32], [OP.mul32]],
    [
      "a different way to set inputs",
      exported("setInputSignal"),
      callTo(LIBRARY.toInt),
      callTo(LIBRARY.isTrue),
    ],
    ["a call to an internal library function", -1, callTo(LIBRARY.copy), callTo(0)],
    ["an unknown instruction", -1, [OP.mul32], [0xfd]],
    ["a template with a different prologue", -1, [OP.const32, 0], [OP.const32, 4]],
  ])("rejects %s", (_, position, before, after) => {
    const changed = changedAt(position, before, after);
    expect(() => recompile(changed)).toThrow(Unrecognized);
  });

  test("rejects code that overwrites a temporary before using it, which circom 2.0.8 can generate", () => {
    const changed = readFileSync(circuitFiles("mul2").wasm);
    const body = parseCalculator(changed).functions.at(-1)?.body ?? expect.unreachable();
    const template = changed.subarray(changed.indexOf(body)).subarray(0, body.length);
    // Move every temporary value of `p * s + 1` into the first slot.
    const secondSlot = Buffer.from([OP.const32, 40, OP.add32]);
    while (template.includes(secondSlot)) template[template.indexOf(secondSlot) + 1] = 0;
    expect(() => recompile(changed)).toThrow("reuse of a temporary");
  });

  test("rejects a library that belongs to another prime", () => {
    const changed = Buffer.from(wasm);
    const bytesOf = (curve: CurveName) => numberToBytesLE(CURVES[curve].Fr.ORDER, 32);
    while (changed.includes(Buffer.from(bytesOf("bn128"))))
      changed.set(bytesOf("bls12381"), changed.indexOf(bytesOf("bn128")));
    expect(() => recompile(changed)).toThrow(/^unrecognized field$/);
  });

  test("accepts known code from any version of circom", async () => {
    const later = changedAt(exported("getMinorVersion"), [OP.const32, 2], [OP.const32, 63]);
    expect((await calculatorPair(later)).difference(CIRCUITS.mul.input)).toBeUndefined();
  });
});
