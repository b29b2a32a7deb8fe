import { expect, test } from "vitest";
import { forge, meaningIn, signalsOf, uncheckable } from "../../src/dashboard/model/tasks/statement.ts";

test("a registered circuit's public signals are listed per array element, with the source of each value", () => {
  const signals = [
    { name: "leaf", from: "input", count: 2 },
    { name: "task", from: "context", count: 1 },
    { name: "one", equals: "1", count: 1 },
    { name: "result", count: 1 },
  ];
  expect(signalsOf({ source: "registered", signals })).toEqual([
    { name: "leaf[0]", meaning: "From the task's input.", isContext: false },
    { name: "leaf[1]", meaning: "From the task's input.", isContext: false },
    { name: "task", meaning: "Binds the proof to this task.", isContext: true },
    { name: "one", meaning: "Always has this value.", isContext: false },
    { name: "result", meaning: "Determined by the prover.", isContext: false },
  ]);
});

test("forging a public input changes only its last digit, without carrying", () => {
  expect(forge(["120", "7"])).toEqual({ public_inputs: ["121", "7"], from: "0", to: "1" });
  expect(forge(["129", "7"])).toEqual({ public_inputs: ["128", "7"], from: "9", to: "8" });
  expect(forge([])).toBeUndefined();
});

test("the browser can't verify SP1 proofs, or proofs whose circuit has no verifying key", () => {
  expect(uncheckable({ source: "built-in", verifying_key: { protocol: "groth16" } })).toBeUndefined();
  expect(uncheckable({ source: "registered", system: "sp1" })).toContain("SP1");
  expect(uncheckable({ source: "built-in", verifying_key: null })).toContain("no verifying key");
});

test("a value that the submitter expects isn't attributed to the prover", () => {
  const signal = { meaning: "Determined by the prover." };
  expect(meaningIn(signal, "7", false)).toMatch(/^Expected by the submitter/);
  expect([meaningIn(signal, null, false), meaningIn(signal, "7", true)]).toEqual([
    signal.meaning,
    signal.meaning,
  ]);
});
