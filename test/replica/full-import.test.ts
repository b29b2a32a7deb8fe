/** Tests that a full cluster's export fits into a cluster with the same settings. */
import { afterEach, expect, test } from "vitest";
import type { ProposeResponse } from "../../src/replica/consensus/proposal-queue.ts";
import { taskOf } from "../state-machine/machine.ts";
import { exportOf } from "./damage.ts";
import { type Body, Group } from "./harness.ts";

let group: Group;
afterEach(() => group.release());

function largeTask(number: number): Body {
  const input = { input: { text: "x".repeat(150_000) }, input_bytes: 150_000 };
  return {
    type: "submit-task",
    task: taskOf({ task_id: `t${number}`, content_hash: `c${number}`, ...input }),
  };
}

function manyTasks(batch: number): Body {
  const items = Array.from({ length: 500 }, (_, index) => {
    const id = `${batch}-${index}`;
    return {
      index,
      task: taskOf({ task_id: `t${id}`, content_hash: `c${id}`, tags: ["x".repeat(300) + id] }),
    };
  });
  return { type: "submit-batch", items };
}

test.each([
  ["STORAGE_MB", "30", "30", largeTask],
  ["MEMORY_MB", "64", "64", manyTasks],
  // With 74 MB, a cluster holds as many tasks as 0.15.0 did with 64 MB, so the import needs the reserve.
  ["MEMORY_MB", "74", "64", manyTasks],
])("a cluster that has reached %s=%s can be restored with %s", async (setting, source, target, command) => {
  const found = (value: string) =>
    Group.founded({ variables: { [setting]: value, MAX_BACKLOG_BYTES: "20000000" } });
  group = await found(source);
  let response: ProposeResponse;
  let count = 0;
  do response = await group.time.outcome(group.propose(command(count++)));
  while (response.type === "applied");
  expect(response).toMatchObject({ code: "overloaded", detail: expect.stringContaining(setting) });
  const items = (await exportOf(group, group.leader))
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));
  group.release();

  group = await found(target);
  const step = command === largeTask ? 6 : 256;
  for (let at = 0; at < items.length; at += step) {
    const lines = { export_id: "e", first: at + 1, items: items.slice(at, at + step) };
    response = await group.time.outcome(group.call(group.leader, "/import", lines));
    expect(response).toMatchObject({ outcome: { type: "imported" } });
  }
  expect(response).toMatchObject({ outcome: { lines: items.length } });
});
