/** What the tables of lists show. */
import { expect, test } from "vitest";
import { answering, scriptedServer } from "../client/scripted-server.ts";
import { troika } from "./in-process.ts";

test("tasks shows why tasks have failed, in one line each", async () => {
  const task = { task_id: "a", status: "failed", circuit: "merkle", created_at: "2026-12-24T20:00:00Z" };
  const items = [
    { ...task, error: "out of\nmemory" },
    { ...task, task_id: "b", status: "completed" },
  ];
  const { url } = await scriptedServer(answering(200, { items }));
  const lines = (await troika("tasks", "--url", url)).output.trimEnd().split("\n");
  expect(lines).toEqual([
    expect.stringMatching(/^TASK .* ERROR$/),
    expect.stringMatching(/^a .* out of memory$/),
    expect.stringMatching(/^b .*Z$/),
  ]);
});
