/**
 * Tests which circom inputs the parser rejects. test/cluster/circom.system.test.ts compares the accepted ones
 * with snarkjs.
 */
import { expect, test } from "vitest";
import { FIELD_ORDER } from "../../src/proofs/encoding/field.ts";
import { readSignals } from "../../src/proofs/inputs/signal-input.ts";
import { circuitDefinition, statementOf } from "../../src/proofs/registered/index.ts";
import { recorded } from "../circuits/index.ts";

test.each([null, {}, "1.5", 1.5, "1e3", "1,000", "-0x1", "ff", "true", 2 ** 53, "1".repeat(5_000)])(
  "invalid value %# is rejected, and the error includes its position",
  (value) => {
    expect(() => readSignals({ p: [{ x: [1, value] }] }, "input")).toThrow(
      /^input\.p\[0\]\.x has a value at index 1 /,
    );
  },
);

test("extremely deep nesting is rejected", () => {
  const deep = JSON.parse(`${'{"a":'.repeat(50_000)}1${"}".repeat(50_000)}`);
  expect(() => readSignals(deep, "input")).toThrow("contains a name longer than 256 characters");
});

const file = { url: "https://example.com/file", sha256: "0".repeat(64), bytes: 1 };
const statement = (
  signals: readonly object[],
  input: object,
  pinned?: object,
  artifacts: object = { wasm: file, zkey: file },
) =>
  statementOf(
    circuitDefinition.parse({
      system: "groth16",
      verifying_key: recorded("bus").verifying_key,
      signals,
      artifacts,
    }),
    { input, context: "0", expect: pinned },
  );
const FIELDS = [{ name: "o" }, { name: "p.x", from: "input" }, { name: "p.y", from: "input" }];
const WHOLE = [{ name: "o" }, { name: "p", from: "input", count: 2 }];

test.each([
  [{ p: { x: 1, y: 2 }, "p.x": 3 }, FIELDS, "input.p.x", "given twice"],
  [{ p: [1, 2], "p.x": 3 }, FIELDS, "input.p.x", "given twice"],
  [{ p: [1, 2, 3] }, FIELDS, "input.p", "needs 2 values"],
  [{ p: { x: 1 } }, FIELDS, "input.p.y", "is missing"],
  [{ p: { y: 2, x: 1 } }, WHOLE, "input.p", "must be a number or a flat list"],
])("rejects the ambiguous or incomplete bus input %j", (input, signals, field, detail) => {
  expect(statement(signals, input)).toEqual({ ok: false, field, detail: expect.stringContaining(detail) });
});

test.each(["", " \n"])("the blank string %j is rejected in private and public signals", (blank) => {
  expect(() => readSignals({ s: [1, blank] }, "input")).toThrow(
    "index 1 that is not an integer, but a blank",
  );
  expect(statement(WHOLE, { p: [1, blank] })).toMatchObject({ ok: false, field: "input.p" });
  expect(statement(WHOLE, { p: [1, 2], s: [{ x: blank }] })).toEqual({
    ok: false,
    field: "input.s[0].x",
    detail: expect.stringContaining('write "0"'),
  });
});

test("a blank is accepted where circom doesn't read it", () => {
  const context = [{ name: "o" }, { name: "p", from: "context" }, { name: "q" }];
  expect(statement(context, { p: "" }).ok).toBe(true);
  expect(statement(WHOLE, { p: [1, 2], memo: "" }, undefined, { zkey: file }).ok).toBe(true);
});

test.each([FIELD_ORDER, FIELD_ORDER + 5n, -FIELD_ORDER, 5n - FIELD_ORDER, -(2n ** 128n)])(
  "%s is rejected as a public input or in `expect`, but not as a private input",
  (number) => {
    const [value, detail] = [String(number), expect.stringContaining("outside the field")];
    expect(statement(WHOLE, { p: [1, value] })).toEqual({ ok: false, field: "input.p", detail });
    expect(statement(WHOLE, { p: [1, 2] }, { o: value })).toEqual({ ok: false, field: "expect.o", detail });
    expect(statement(WHOLE, { p: [-1, String(FIELD_ORDER - 1n)], s: value })).toMatchObject({
      statement: { public_inputs: [null, String(FIELD_ORDER - 1n), String(FIELD_ORDER - 1n)] },
    });
  },
);

test("the smallest 128-bit signed integer is a valid public input", () => {
  expect(statement(WHOLE, { p: [1, String(-(2n ** 127n))] })).toMatchObject({
    statement: { public_inputs: [null, "1", String(FIELD_ORDER - 2n ** 127n)] },
  });
});

test("`expect` accepts a bus in every notation", () => {
  for (const pinned of [{ o: [1, 2] }, { o: { y: 2, x: 1 } }, { "o.x": true, "o.y": "02" }]) {
    expect(statement([{ name: "o.x" }, { name: "o.y" }, { name: "z" }], {}, pinned)).toMatchObject({
      statement: { public_inputs: ["1", "2", null] },
    });
  }
});

test("an input with too many fields is rejected before their names can exhaust memory", () => {
  const p = Array(4_097).fill({ x: 1 });
  const detail = "has more than 4096 public signals";
  expect(statement(FIELDS, { p })).toEqual({ ok: false, field: "input", detail });
  expect(statement(FIELDS, { p: [1, 2] }, { p })).toEqual({ ok: false, field: "expect", detail });
});

test("private inputs aren't validated, because the prover command may convert them", () => {
  expect(statement(WHOLE, { p: [1, 2], email: "text" })).toMatchObject({
    statement: { public_inputs: [null, "1", "2"] },
  });
});

test("buffers and typed arrays serialized by JSON.stringify are read as lists", () => {
  const read = (input: object) => Object.fromEntries(readSignals(JSON.parse(JSON.stringify(input)), "input"));
  const long = Array.from({ length: 12 }, (_, i) => -i - 1);
  expect(
    read({ a: Int8Array.from(long), m: [Buffer.of(1, 2), Uint8Array.of(3)], p: [{ x: Buffer.of(4) }] }),
  ).toEqual({ a: long, m: [1, 2, 3], "p[0].x": [4] });
  expect(read({ bus: { type: 1, data: [2] }, gap: { 0: 3, 2: 4 } })).toEqual({
    "bus.type": [1],
    "bus.data": [2],
    "gap.0": [3],
    "gap.2": [4],
  });
  expect(() => read({ a: Float32Array.of(0.5) })).toThrow("index 0 that is not an integer");
});
