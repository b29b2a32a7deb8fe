import { expect, test, vi } from "vitest";
import { createClient } from "../../src/client/index.ts";

test("an undefined name filter is rejected instead of listing every task", async () => {
  const fetch = vi.fn(async () => Response.json({ items: [{ task_id: "of another customer" }] }));
  const { tasks } = createClient({ url: "http://localhost", fetch });
  // The types forbid this filter, but a JavaScript caller can still pass it, and might then delete every
  // listed task.
  const filter: object = { name: undefined };
  await expect(tasks.listAll(filter).next()).rejects.toMatchObject({ code: "invalid-request" });
  expect(fetch).not.toHaveBeenCalled();
});
