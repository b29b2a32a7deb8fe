/** Tests the tables that list commands print. */
import { expect, test } from "vitest";
import { respondWith, scriptedServer } from "../client/scripted-server.ts";
import { troika } from "./in-process.ts";

test("tasks shows why tasks have failed, in one line each", async () => {
  const task = { task_id: "a", status: "failed", circuit: "merkle", created_at: "2026-12-24T20:00:00Z" };
  const items = [
    { ...task, error: "out of\nmemory" },
    { ...task, task_id: "b", status: "completed" },
  ];
  const { url } = await scriptedServer(respondWith(200, { items }));
  const lines = (await troika("tasks", "--url", url)).output.trimEnd().split("\n");
  expect(lines).toEqual([
    expect.stringMatching(/^TASK .* ERROR$/),
    expect.stringMatching(/^a .* out of memory$/),
    expect.stringMatching(/^b .*Z$/),
  ]);
});

test("in a pipe, tasks keeps the columns and cells of earlier releases", async () => {
  const id = "019b5f3a-0000-7000-8000-00000000000";
  const task = { circuit: "mul", created_at: "2026-12-24T20:00:00.000Z", owner: "ann" };
  const done = { ...task, worker_id: "gpu", completed_at: "2026-12-24T20:00:01.000Z" };
  const items = [
    { ...task, task_id: `${id}1`, status: "pending", paused: true, unmatched: true, tags: ["a", "b"] },
    { ...done, task_id: `${id}2`, status: "completed", verified: false, name: "Order 7" },
    { ...done, task_id: `${id}3`, status: "failed", error: `${"x".repeat(100)}. Add memory` },
  ];
  const { url } = await scriptedServer(respondWith(200, { items }));
  expect((await troika("tasks", "--url", url)).output.split("\n")).toEqual([
    "NAME     TASK                                  STATUS                      CIRCUIT  OWNER  WORKER  CREATED                   COMPLETED                 TAGS  ERROR",
    `-        ${id}1  pending, paused, unmatched  mul      ann            2026-12-24T20:00:00.000Z                            a,b`,
    `Order 7  ${id}2  completed, not verified     mul      ann    gpu     2026-12-24T20:00:00.000Z  2026-12-24T20:00:01.000Z`,
    `-        ${id}3  failed                      mul      ann    gpu     2026-12-24T20:00:00.000Z  2026-12-24T20:00:01.000Z        ${"x".repeat(99)}…`,
    "",
  ]);
});

test("tasks --name continues past empty pages", async () => {
  const task = { task_id: "a", status: "failed", circuit: "merkle", created_at: "2026-12-24T20:00:00Z" };
  const { url, seen } = await scriptedServer(
    respondWith(200, { items: [], next_cursor: "9" }),
    respondWith(200, { items: [{ ...task, name: "Order 7" }] }),
  );
  expect((await troika("tasks", "--name", "Order 7", "--url", url)).output).toMatch(/^Order 7 +a /m);
  expect(seen[1]?.path).toContain("name=Order+7");
});

test.each(["cancel", "delete"])("%s fails if the response isn't from Troika", async (command) => {
  const { url } = await scriptedServer((response) => response.end());
  await expect(troika(command, "019b5f3a-0000-7000-8000-000000000000", "--url", url)).rejects.toThrow(
    "HTTP 200, but not from Troika",
  );
});
