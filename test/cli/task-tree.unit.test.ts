import { expect, test, vi } from "vitest";
import { relativesReader, treeRows } from "../../cli/tasks/task-tree.ts";
import type { PipelineStep } from "../../src/api/graphs.ts";
import type { Client } from "../../src/client/index.ts";

/**
 * Mocks a pipeline of 341 steps, arranged as a tree in which each non-leaf step has four parents. A step's ID
 * is its path from the final step, `t`.
 */
function treeOf(failed: readonly string[], truncated = false) {
  const steps: PipelineStep[] = [];
  function add(taskId: string): string {
    const parents = taskId.length < 5 ? [0, 1, 2, 3].map((nth) => [`p${nth}`, add(taskId + nth)]) : [];
    const status = failed.some((leaf) => leaf.startsWith(taskId)) ? "failed" : "pending";
    steps.push({ task_id: taskId, status, circuit: "join", after: Object.fromEntries(parents) });
    return taskId;
  }
  add("t");
  const relatives = vi.fn(async () => ({ parents: [], children: [] }));
  const client = { tasks: { pipeline: async () => ({ steps, truncated }), relatives } };
  return { client: client as unknown as Client, relatives };
}

async function linesOf(client: Client, taskId: string, direction: "parents" | "children") {
  const { read } = await relativesReader(client, taskId);
  const rows = await treeRows(read, await read(taskId), direction);
  return rows.map(({ branch, status, circuit, file }) => [branch, status, circuit, file].join(" "));
}

test("the tree of a large pipeline shows every failed step, without a request for each line", async () => {
  const { client, relatives } = treeOf(["t0003", "t3020"]);
  const lines = await linesOf(client, "t", "parents");
  expect(lines.filter((line) => /t\d{4} failed/.test(line))).toEqual([
    "│ │ │ ├ t0003 failed join p3",
    "│ │ │ ├ t3020 failed join p0",
  ]);
  expect(await linesOf(client, "t30", "children")).toEqual(["└ t3 failed join ", "  └ t failed join "]);
  expect(relatives).not.toHaveBeenCalled();
});

test("a pipeline that is too large for one response is read task by task", async () => {
  const { client, relatives } = treeOf([], true);
  await linesOf(client, "t", "parents");
  expect(relatives).toHaveBeenCalledOnce();
});
