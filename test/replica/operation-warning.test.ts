import { expect, test } from "vitest";
import { operationWarning } from "../../src/replica/status/operations.ts";

const MIB = 2 ** 20;
const space = (count: number, bytes: number) => ({
  count,
  count_max: 1_000_000,
  bytes,
  bytes_max: 512 * MIB,
});
const warningAt = (count: number, bytes: number) =>
  operationWarning(space(count, bytes), () => space(count, bytes));

test.each([
  [800_000, 0, false, "is 80% full, and new operations will fail at 1,000,000 operations: delete"],
  [999_999, 0, false, "is 99% full"],
  [1_000_000, 0, true, "is full (1,000,000 operations), so new operations fail: delete"],
  [500, 461 * MIB, false, "is 90% full, and new operations will fail at 512 MiB of payloads: delete"],
  [500, 511 * MIB + 1, true, "is full (512 MiB of payloads), so new operations fail: delete"],
])("warns about %i operations with %i bytes", (count, bytes, isFull, text) => {
  expect(warningAt(count, bytes)).toEqual({ isFull, text: expect.stringContaining(text) });
});

test("doesn't warn, or read from storage, while there is enough space", () => {
  expect(operationWarning(space(799_999, 409 * MIB), () => expect.unreachable())).toBeUndefined();
});

test("doesn't count operations that are waiting to be removed", () => {
  expect(operationWarning(space(1_000_000, 512 * MIB), () => space(10, 100))).toBeUndefined();
});
