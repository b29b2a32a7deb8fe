import { expect, test } from "vitest";
import { parseSearch } from "../../src/dashboard/model/search.ts";
import { filterOf } from "../../src/dashboard/model/tasks/filter.ts";

const ID = "019b5f3a-0000-7000-8000-00000000c41d";

test.each([
  ["status:waiting", { status: "scheduled,pending" }],
  ["Status:PROVING", { status: "assigned,in_progress" }],
  ["status:Failed,canceled", { status: "failed,cancelled" }],
  ["tag: night", { tag: "night" }],
  ["tag:night Order 1007", { tag: "night", name: "Order 1007" }],
  [`${ID} worker:gpu-1`, { worker_id: "gpu-1", id: ID }],
  ['name:"a tag:b" circuit:range', { circuit: "range", name: "a tag:b" }],
  ["circuit:range name: a tag:b", { circuit: "range", name: "a tag:b" }],
])("the search %s uses every term", (text, filter) => {
  expect(parseSearch(text)).toEqual({ filter });
});

test.each([
  ["status:done", "isn't a status"],
  ["tag:", "needs a value"],
  ["tag: status:failed", "needs a value"],
  ["tag:a tag:b", "only one tag"],
  ["Order name:1007", "only one name"],
])("the search %s is rejected", (text, error) => {
  expect(parseSearch(text)).toEqual({ error: expect.stringContaining(error) });
});

test("a text without a known prefix isn't a filter", () => {
  expect(parseSearch("order:1007")).toBeUndefined();
});

test("a link may spell a status as the search does, and a bulk action then still accepts it", () => {
  expect(filterOf({ status: "canceled" })).toEqual({ status: "cancelled" });
});
