/** Tests which searches follow empty pages. */
import { expect, test } from "vitest";
import type { TaskView } from "../../src/api/tasks.ts";
import { createClient, type TaskFilter } from "../../src/client/index.ts";
import { fillPage } from "../../src/client/task-list.ts";

const TASK = { task_id: crypto.randomUUID(), status: "completed" };

/** Lists tasks in a cluster that has two empty pages before its only match. */
function list(filter: TaskFilter) {
  const pages = [{ items: [], next_cursor: "2" }, { items: [], next_cursor: "1" }, { items: [TASK] }];
  const fetch = async () => Response.json({ ...pages.shift(), request_id: "r" });
  return createClient({ url: "http://127.0.0.1:1", fetch }).tasks.list(filter);
}

test.for([{ name: "n" }, { tag: "t" }, { file: "f" }])("a search by %o skips empty pages", async (filter) => {
  expect((await list(filter)).items).toEqual([TASK]);
});

test("other searches return the first page", async () => {
  expect(await list({ status: "failed" })).toMatchObject({ items: [], next_cursor: "2" });
});

test.for([
  { limit: 3, requests: undefined, limits: [2, 1], cursor: "2" },
  { limit: 9, requests: 1, limits: [8], cursor: "3" },
  { limit: 9, requests: undefined, limits: [8, 7, 6, 5], cursor: undefined },
])("filling a page of $limit with $requests requests asks for $limits", async (given) => {
  const pageAt = (left: number) => ({
    items: [TASK as TaskView],
    ...(left > 0 && { next_cursor: String(left) }),
  });
  const limits: number[] = [];
  const page = await fillPage(
    pageAt(4),
    given.limit,
    async ({ cursor, limit }) => {
      limits.push(limit);
      return pageAt(Number(cursor) - 1);
    },
    given.requests,
  );
  expect([limits, page.items.length, page.next_cursor]).toEqual([
    given.limits,
    1 + limits.length,
    given.cursor,
  ]);
});
