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

test.each([[{}], [{ a: 1 }], [[""]], [{ "": "" }], [['"']], [{ '"': '"' }]])(
  "the largest input of %j leaves space in its command for the largest statement",
  (item) => {
    const statement = Array(SIGNALS_MAX).fill(String(2n ** 254n));
    const bytes = JSON.stringify([storedInput(largestOf(item)), statement]).length;
    expect(bytes).toBeLessThan(COMMAND_BYTES_MAX - 50_000);
  },
);
