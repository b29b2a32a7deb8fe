import { globSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { loadCalculator } from "../../prover/calculator/calculator.ts";
import { outputSizeOf } from "../../prover/calculator/calculator-code.ts";

const symbolFiles = globSync(`${import.meta.dirname}/../circuits/made/*/*.sym`);

test("the outputs that a wasm reveals are those that precede the first input in its .sym file", async () => {
  expect(symbolFiles.length).toBeGreaterThan(10);
  for (const sym of symbolFiles) {
    const code = readFileSync(sym.replace(/sym$/, "wasm"));
    const calculator = await loadCalculator(code);
    const locate = calculator?.locator(0);
    const names = readFileSync(sym, "utf8")
      .split("\n")
      .map((line) => /main\.(.*?)(\[\d+\])*$/.exec(line)?.[1] ?? "");
    const outputs = names.findIndex((name) => locate?.(name) !== undefined);
    expect(outputSizeOf(code, calculator?.input_size ?? 0), sym).toBe(outputs);
  }
});

test("a table that doesn't fit the number of inputs, or a truncated file, gives no count", () => {
  const code = readFileSync(`${import.meta.dirname}/../circuits/made/bn128/mul.wasm`);
  expect(outputSizeOf(code, 99)).toBeUndefined();
  expect(outputSizeOf(code.subarray(0, 1_000), 2)).toBeUndefined();
});
