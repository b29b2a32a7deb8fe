/** Tests what we learn about JSON before we parse it. */
import { expect, it } from "vitest";
import { VALUES_MAX } from "../../src/router/request/json-body.ts";
import { scan } from "../../src/router/request/json-scan.ts";
import { ITEM_BYTES_MAX } from "../../src/router/request/request-body.ts";
import { SHAPES } from "../cluster/json-shapes.ts";

const measure = (text: string) => scan(new TextEncoder().encode(text));

it("counts values and levels outside strings, up to the end of the value", () => {
  const text = String.raw`{"a":[1,{},[[]]],"b\"[":"{,:\\"}`;
  expect(measure(`${text},1`)).toMatchObject({ end: text.length, values: 8, depth: 4, isClosed: true });
  expect(measure("[[1]").isClosed).toBe(false);
});

it("a body weighs more if it has many values, or text that takes two bytes per character", () => {
  const factor = (text: string) => Math.round(measure(text).weight / text.length);
  const shapes = [SHAPES.text, SHAPES["wide text"], SHAPES.digits, SHAPES["nested lists"]];
  expect(shapes.map((shape) => factor(shape(100_000)))).toEqual([1, 2, 5, 17]);
  expect(factor(SHAPES.text(100_000).replace("x", "\\u20ac"))).toBe(2);
});

it.each(Object.entries(SHAPES))(
  "an item of the largest size is within the limit on values: %s",
  (_, shape) => {
    expect(measure(shape(ITEM_BYTES_MAX)).values).toBeLessThanOrEqual(VALUES_MAX);
  },
);
