import { expect, test } from "vitest";
import type { PipelineStep } from "../../src/api/graphs.ts";
import { layoutOf } from "../../src/dashboard/model/tasks/pipeline.ts";

const step = (taskId: string, parents: string[] = [], status: PipelineStep["status"] = "completed") => ({
  task_id: taskId,
  circuit: "c",
  status,
  after: Object.fromEntries(parents.map((id) => [id, id])),
});

test("children are placed below their parents, and an edge that skips a level gets its own lane", () => {
  const steps = [step("a"), step("b"), step("of-b", ["b"]), step("of-a", ["a"]), step("last", ["of-a", "b"])];
  const [, middle, bottom] = layoutOf(steps, 4, []);
  expect(middle?.cells.map(({ key, steps }) => [key, steps.length])).toEqual([
    ["of-a", 1],
    ["of-b", 1],
    ["b", 0],
  ]);
  expect(bottom?.cells[0]?.from).toEqual([middle?.cells[0]?.x, middle?.cells[2]?.x]);
});

test("a long chain collapses except for its ends, the marked task and the first unfinished one", () => {
  const steps = Array.from({ length: 1_000 }, (_, nth) =>
    step(`t${nth}`, [`t${nth - 1}`], nth < 300 ? "completed" : "blocked"),
  );
  const rows = layoutOf(steps, 4, ["t700"]);
  expect(rows.map(({ levels }) => levels.join("-")).join(" ")).toBe(
    "1-1 2-300 301-301 302-700 701-701 702-999 1000-1000",
  );
  expect(rows.map(({ cells }) => cells.map(({ from }) => from.length).join())).toEqual([..."0111111"]);
});
