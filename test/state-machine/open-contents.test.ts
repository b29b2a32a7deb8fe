/** Which open task has a content, also if an import created two tasks with the same content. */
import { expect, test } from "vitest";
import { OpenContents } from "../../src/state-machine/state/open-contents.ts";

test("a task holds its content until it ends", () => {
  const contents = new OpenContents();
  contents.add("content", "a");
  expect([contents.holder("content"), contents.holder("other")]).toEqual(["a", undefined]);
  contents.release("content", "a");
  expect(contents.holder("content")).toBeUndefined();
});

test.each([{ order: ["a", "b", "c"] }, { order: ["c", "a", "b"] }, { order: ["b", "c", "a"] }])(
  "of several tasks the lowest id holds the content, in any order of arrival: $order",
  ({ order }) => {
    const contents = new OpenContents();
    for (const task_id of order) contents.add("content", task_id);
    expect(contents.holder("content")).toBe("a");
    contents.release("content", "a");
    expect(contents.holder("content")).toBe("b");
    contents.release("content", "c");
    expect(contents.holder("content")).toBe("b");
    contents.release("content", "b");
    expect(contents.holder("content")).toBeUndefined();
  },
);
