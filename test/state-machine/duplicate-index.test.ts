/**
 * Tests the index from content hashes to unfinished tasks, including the case where an import creates several
 * tasks with the same content.
 */
import { expect, test } from "vitest";
import { DuplicateIndex } from "../../src/state-machine/state/duplicate-index.ts";

test("maps a content hash to its task until it is released", () => {
  const contents = new DuplicateIndex();
  contents.add("content", "a");
  expect([contents.holder("content"), contents.holder("other")]).toEqual(["a", undefined]);
  contents.release("content", "a");
  expect(contents.holder("content")).toBeUndefined();
});

test.each([{ order: ["a", "b", "c"] }, { order: ["c", "a", "b"] }, { order: ["b", "c", "a"] }])(
  "maps shared content to the lowest task ID, regardless of insertion order: $order",
  ({ order }) => {
    const contents = new DuplicateIndex();
    for (const taskId of order) contents.add("content", taskId);
    expect(contents.holder("content")).toBe("a");
    contents.release("content", "a");
    expect(contents.holder("content")).toBe("b");
    contents.release("content", "c");
    expect(contents.holder("content")).toBe("b");
    contents.release("content", "b");
    expect(contents.holder("content")).toBeUndefined();
  },
);
