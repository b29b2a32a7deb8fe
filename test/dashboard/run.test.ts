import { expect, test } from "vitest";
import type { TaskStatus } from "../../src/api/tasks.ts";
import { progressSegments } from "../../src/dashboard/model/tasks/filter.ts";
import { countRun, timeLeft } from "../../src/dashboard/model/tasks/run.ts";
import { statusesIn } from "../../src/state-machine/task-status.ts";

const task = (taskId: string, status: TaskStatus, minute?: number) => ({
  task_id: taskId,
  status,
  ...(minute !== undefined && { completed_at: new Date(minute * 60_000).toISOString() }),
});
const PAGES = [
  [task("g", "pending"), task("f", "in_progress"), task("e", "failed", 9_001)],
  [],
  [
    task("d", "completed", 9_020),
    task("c", "completed", 9_010),
    task("b", "completed", 9_000),
    task("a", "completed", 0),
  ],
  [],
  [],
];

function reader() {
  const asked: number[] = [];
  const read = async (cursor = "0") => {
    const nth = Number(cursor);
    asked.push(nth);
    return { items: PAGES[nth] ?? [], ...(nth + 1 < PAGES.length && { next_cursor: String(nth + 1) }) };
  };
  return { asked, read };
}

test("counting a run's tasks continues past empty pages, and a recount stops at the oldest task", async () => {
  const run = await countRun(reader().read, 20, undefined);
  expect(run).toMatchObject({ total: 7, ended: 5, whole: true, tasks: { completed: 4, failed: 1 } });
  const { asked, read } = reader();
  expect(await countRun(read, 20, run)).toEqual(run);
  expect(asked).toEqual([0, 1, 2]);
});

test("the time estimate ignores an old cached task, and is unknown until the count is complete", async () => {
  expect(timeLeft(await countRun(reader().read, 20, undefined))).toBe(20 * 60_000);
  const part = await countRun(reader().read, 3, undefined);
  expect([part.whole, timeLeft(part)]).toEqual([false, undefined]);
  expect((await countRun(reader().read, 3, part)).whole).toBe(false);
});

test("the progress bar shows finished tasks before open ones", () => {
  expect(progressSegments.slice(0, -3).flatMap(({ statuses }) => statuses)).toEqual(statusesIn("ended"));
  expect(progressSegments.slice(-3).map(({ title }) => title)).toEqual(["Proving", "Blocked", "Waiting"]);
});
