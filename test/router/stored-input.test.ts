import { expect, test } from "vitest";
import { SIGNALS_MAX } from "../../src/proofs/inputs/bounds.ts";
import { COMMAND_BYTES_MAX } from "../../src/replica/limits.ts";
import { ITEM_BYTES_MAX } from "../../src/router/request/request-body.ts";
import { storedInput } from "../../src/router/submissions/stored-input.ts";

const largestOf = (item: unknown) => ({
  list: Array(Math.floor(ITEM_BYTES_MAX / (JSON.stringify(item).length + 1)) - 10).fill(item),
});

test("an input of tiny objects is stored as text, and an ordinary one isn't", () => {
  const [dense, ordinary] = [largestOf({}), largestOf("12345")];
  expect(storedInput(dense)).toBe(JSON.stringify(dense));
  expect(storedInput(ordinary)).toBe(ordinary);
});

test("a small input of tiny objects is stored as text, however many quotes it has", () => {
  const input = Array(1_000).fill({ "": "" });
  expect(storedInput(input)).toBe(JSON.stringify(input));
});

test("an input whose numbers grow when they are written out still fits in a command", () => {
  const item = '{"a":1e18,"b":"x","c":"y"}';
  const input = Array(Math.floor(ITEM_BYTES_MAX / (item.length + 1)) - 10).fill(JSON.parse(item));
  expect(JSON.stringify(storedInput(input)).length).toBeLessThan(COMMAND_BYTES_MAX - 50_000);
});

test.each([[{}], [{ a: 1 }], [[""]], [{ "": "" }], [['"']], [{ '"': '"' }]])(
  "the largest input of %j leaves space in its command for the largest statement",
  (item) => {
    const statement = Array(SIGNALS_MAX).fill(String(2n ** 254n));
    const bytes = JSON.stringify([storedInput(largestOf(item)), statement]).length;
    expect(bytes).toBeLessThan(COMMAND_BYTES_MAX - 50_000);
  },
);
