import { expect, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";

test("a name that is undefined does not list every task, which the caller might then delete", async () => {
  const fetch = vi.fn(async () => Response.json({ items: [{ task_id: "of another customer" }] }));
  const { tasks } = createClient({ url: "http://localhost", fetch });
  // The types refuse this filter, but a caller in JavaScript can write it.
  const filter: object = { name: undefined };
  await expect(tasks.listAll(filter).next()).rejects.toMatchObject({ code: "invalid-request" });
  expect(fetch).not.toHaveBeenCalled();
});
