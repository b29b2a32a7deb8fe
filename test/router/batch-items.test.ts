/** Tests that a batch reads the same whether it is parsed at once or one item at a time. */
import { expect, it } from "vitest";
import { batchItems, splitBatch } from "../../src/router/request/batch-items.ts";

const split = (text: string, itemBytesMax = 1_000) =>
  splitBatch(new TextEncoder().encode(text), itemBytesMax);

const BATCH = String.raw`{"a":[{"b":[]}],"items":[{"p":"}\"]\\","€":[1.50,-0,{}]}, [0],"[{",7,null,{"n":12345678901234567891}]}`;

function expectSameItems(text: string): void {
  const value = JSON.parse(text.replace(/^\uFEFF/, ""));
  const whole = batchItems({ value, text: text.replace(/^\uFEFF/, "") });
  const parts = batchItems({ value: undefined, text: "", ...split(text) });
  for (const [index, item] of value.items.entries()) {
    expect(parts.valueAt(index), text).toEqual(item);
    expect(parts.at(index), text).toEqual(whole.at(index));
  }
}

it.each([
  BATCH,
  `\uFEFF${BATCH}\n`,
  '{"items":[{"a":1}],"items":[{"b":2}]}',
  String.raw`{"\u0069tems" : [ {} , [[]] ] }`,
])("splits %s into the items that JSON.parse finds", expectSameItems);

it("splits a damaged batch only if it is still valid JSON", () => {
  for (let at = 0; at < BATCH.length; at++)
    for (const replacement of ["", ...'"\\[]{},0\uFEFF']) {
      const text = BATCH.slice(0, at) + replacement + BATCH.slice(at + 1);
      let value: { readonly items?: unknown };
      try {
        value = JSON.parse(text);
      } catch {
        expect(split(text), text).toBeUndefined();
        continue;
      }
      if (Array.isArray(value.items)) expectSameItems(text);
    }
});

it("doesn't parse an item whose punctuation is too large, but ignores its spaces and strings", () => {
  const items = [`[${"{},".repeat(1_000)}0]`, `[${" ".repeat(3_000)}"${"{},".repeat(1_000)}"]`];
  const parts = batchItems({ value: undefined, text: "", ...split(`{"items":[${items}]}`) });
  expect([parts.at(0), parts.valueAt(1)]).toEqual([undefined, ["{},".repeat(1_000)]]);
});
