/** Tests how the CLI handles the various forms in which users write inputs and programs. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { openNoirSource } from "../../cli/circuits/noir-source.ts";
import { checkInput } from "../../cli/submit/bare-input.ts";
import type { CircuitResponse } from "../../src/api/circuits.ts";

const TASK = "00000000-0000-4000-8000-000000000000";
const check = (system: string, given: object, more?: object) => () =>
  checkInput(given, { source: "registered", system, ...more } as CircuitResponse);

test.each([
  ["groth16", "expect", { winner: 3 }],
  ["noir", "expect", { return: 3 }],
  ["sp1", "expect", { prefix: "0x01" }],
  ["groth16", "files", { input: { file_id: TASK } }],
  ["groth16", "after", { first: TASK }],
  ["groth16", "sealed", { envelope: "…" }],
])(
  "for %s, %s inside a bare input is rejected, and the error shows the correct form",
  (system, field, value) => {
    const circuit = { signals: [{ name: "winner" }] };
    expect(check(system, { bids: [1], [field]: value }, circuit)).toThrow(`{"input":{…},"${field}":…}`);
    expect(check(system, { input: { bids: [1] }, [field]: value })).not.toThrow();
  },
);

test.each([
  { n: 1, After: { first: TASK } },
  { n: 1, file: { input: { file_id: TASK } } },
  { n: 1, Expect: { prefix: "0x01" } },
  { Sealed: { Envelope: "…" } },
  { Input: { n: 1 }, After: null, MaxAttempts: 0 },
])("a misspelled request field isn't mistaken for an input in %j", (given) => {
  expect(check("sp1", given)).toThrow("where it would have no effect");
});

test("an input that only resembles a request field is sent, and a batch item is treated as a request", () => {
  expect(check("sp1", { tag: "a", file: "b", after_block: 1, input_id: 2 })()).toEqual([]);
  expect(check("sp1", { inputs: { n: 1 } })()).toEqual([expect.stringContaining("inputs is being sent as")]);
  expect(check("sp1", { circuit: "block", input: {}, After: null }, { name: "block" })()).toEqual([]);
});

test("an input named expect is accepted, as is a request that has files but no input", () => {
  expect(check("groth16", { expect: "5" })).not.toThrow();
  expect(check("groth16", { expect: { x: 1 } }, { signals: [{ name: "winner" }] })).not.toThrow();
  expect(check("sp1", { expect: { age: 18 } })).not.toThrow();
  expect(check("noir", { expect: { x: 1 } }, { abi: { parameters: [{ name: "expect" }] } })).not.toThrow();
  expect(check("groth16", { expect: { x: 1 } }, { signals: [{ name: "expect.x" }] })).not.toThrow();
  expect(
    check("groth16", { files: { input: { file_id: TASK } }, expect: { x: 1 }, priority: 1 }),
  ).not.toThrow();
});

test("noir_wasm's full output produces the same file as its `program` field alone", async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-noir-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const program = { bytecode: "H4sI", abi: { parameters: [] } };
  const [whole, alone] = [join(directory, "whole.json"), join(directory, "alone.json")];
  writeFileSync(whole, `\uFEFF${JSON.stringify({ program, warnings: [] }, undefined, 2)}`);
  writeFileSync(alone, JSON.stringify(program));
  const source = await openNoirSource(whole, directory);
  expect(JSON.parse(readFileSync(source.path, "utf8"))).toEqual(program);
  expect(source).toEqual({ ...(await openNoirSource(alone, directory)), given: whole, path: source.path });
});
