/** Tests which searches follow empty pages. */
import { expect, test } from "vitest";
import { createClient, type TaskFilter } from "../../src/client/index.ts";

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
