import { expect, test } from "vitest";
import { forge, signalsOf, uncheckable } from "../../src/dashboard/model/tasks/statement.ts";

test("a registered circuit names each element of a list, and says where its value comes from", () => {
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

test("a forgery changes one digit and leaves the number in its range", () => {
  expect(forge(["120", "7"])).toEqual({ public_inputs: ["121", "7"], from: "0", to: "1" });
  expect(forge(["129", "7"])).toEqual({ public_inputs: ["128", "7"], from: "9", to: "8" });
  expect(forge([])).toBeUndefined();
});

test("only proofs with a key of their own can be checked in the browser", () => {
  expect(uncheckable({ source: "built-in", verifying_key: { protocol: "groth16" } })).toBeUndefined();
  expect(uncheckable({ source: "registered", system: "sp1" })).toContain("SP1");
  expect(uncheckable({ source: "built-in", verifying_key: null })).toContain("no verifying key");
});
