/** Tests that a batch reads the same as it would if it were parsed at once. */
import { expect, it, vi } from "vitest";
import { parseBatch } from "../../src/router/request/batch-items.ts";
import { parseUnchecked, VALUES_MAX } from "../../src/router/request/json-body.ts";
import { changesSpelling, withExactNumbers } from "../../src/util/exact-numbers.ts";

const encode = (text: string) => new TextEncoder().encode(text);
const parse = (text: string, pageWeight?: number) => parseBatch(encode(text), changesSpelling, pageWeight);

const BATCH = String.raw`{"a":[{"b":[]}],"items":[{"p":"}\"]\\","€😀":[1.50,-0,{}]},
 [0],"[{",7,null,{"n":12345678901234567891}],"z":1}`;

/** Compares the items, or else the description of the mistake, which includes its position. */
function expectSameAsWhole(text: string, pageWeight?: number): void {
  const [whole, batch] = [parseUnchecked(encode(text)), parse(text, pageWeight)];
  if (!whole.ok || !batch.ok) return void expect(batch, text).toEqual(whole);
  const { items } = Object(whole.value.value);
  if (!Array.isArray(items)) return void expect(Object(batch.value.value).items, text).toEqual(items);
  const exact = Object(withExactNumbers(whole.value, changesSpelling)).items;
  expect(batch.value.value, text).toEqual({ ...Object(whole.value.value), items: items.map(() => 0) });
  for (const [index, value] of items.entries()) {
    expect(batch.value.items.valueAt(index), text).toEqual(value);
    expect(batch.value.items.at(index), text).toEqual({ ok: true, value: { value, exact: exact[index] } });
  }
}

it.each([
  BATCH,
  `\uFEFF ${BATCH}\n`,
  '{"items":[{"a":1}],"items":[{"b":2}]}',
  '{"items":[{"a":1}],"items":7}',
  String.raw`{"\u0069tems" : [ {} , [[]] ] }`,
  '{"items":[ ]}',
  '{"items":[1,]}',
  '{"a":{"items":[1]}}',
  "[{}]",
  "",
])("reads %s as JSON.parse does", (text) => expectSameAsWhole(text));

it.each([0, 100, 10_000])(
  "finds the same mistake as JSON.parse in a damaged batch, with pages of %i",
  (pageWeight) => {
    for (let at = 0; at < BATCH.length; at++)
      for (const replacement of ["", ...'"\\[]{},0\uFEFF'])
        expectSameAsWhole(BATCH.slice(0, at) + replacement + BATCH.slice(at + 1), pageWeight);
  },
);

it("rejects invalid UTF-8 in an item", () => {
  const bytes = encode('{"items":["a"]}').with(11, 0xff);
  expect(parseBatch(bytes, changesSpelling)).toEqual(parseUnchecked(bytes));
});

it.each([
  ["valid", "]}"],
  ["invalid", "]}?"],
  ["truncated", ""],
])("never parses more than a page of a large batch that is %s", (_, end) => {
  const item = `[${"{},".repeat(1_000)}{}]`;
  const spy = vi.spyOn(JSON, "parse");
  const { ok } = parse(`{"items":[${Array(400).fill(item)}${end}`);
  const objects = spy.mock.calls.map(([text]) => text.split("{").length);
  spy.mockRestore();
  expect(ok).toBe(end === "]}");
  expect(Math.max(...objects)).toBeLessThan(20_000);
});

it("an item that is past a limit fails alone", () => {
  const items = ["1", `[${"0,".repeat(VALUES_MAX)}0]`, "[".repeat(2_000) + "]".repeat(2_000), "2"];
  const batch = parse(`{"items":[${items}]}`);
  expect(items.map((_, index) => batch.ok && batch.value.items.at(index))).toMatchObject([
    { value: { value: 1 } },
    { problem: { code: "too-large", detail: expect.stringContaining("525000 values") } },
    { problem: { code: "invalid-request", detail: expect.stringContaining("1000 levels") } },
    { value: { value: 2 } },
  ]);
});
