import { describe, expect, test } from "vitest";
import type { List, TaskView } from "../../src/api/tasks.ts";
import {
  bulkFilter,
  countOf,
  filterOf,
  isChosen,
  tabs,
  withOlder,
} from "../../src/dashboard/model/tasks/filter.ts";
import { hasEnded } from "../../src/state-machine/task-status.ts";

function chosen(status: string | undefined): readonly string[] {
  const filter = status === undefined ? {} : { status };
  return tabs.filter((tab) => isChosen(tab, filter)).map(({ title }) => title);
}

test("the filter is read from the URL, ignoring empty and unknown parameters", () => {
  expect(filterOf({ status: "failed", circuit: "", tag: "night", limit: "7" })).toEqual({
    status: "failed",
    tag: "night",
  });
});

test("a tab is selected if the filter includes one of its statuses, in any order", () => {
  expect(chosen(undefined)).toEqual(["All"]);
  expect(chosen("pending,scheduled")).toEqual(["Waiting"]);
  expect(chosen("failed,expired")).toEqual(["Failed", "Expired"]);
});

test("a tab's count is the sum of its statuses, unless it would include deleted tasks", () => {
  const tasks = { pending: 10, scheduled: 2, completed: 1_204 };
  expect(tabs.map((tab) => countOf(tab, tasks))).toEqual([undefined, 12, 0, 0, ...Array(4).fill(undefined)]);
});

test("a bulk action uses the same filter as the task list", () => {
  const filter = { status: "failed,expired", created_after: "2027-01-31T12:00:00.000Z" };
  expect(bulkFilter(filter)).toEqual({ ...filter, status: ["failed", "expired"] });
  expect(bulkFilter({ tag: "night" })).toEqual({ tag: "night" });
});

describe("a refreshed search that scanned less than the previous one", () => {
  const task = (taskId: string, second: number): TaskView => ({
    task_id: taskId,
    status: "failed",
    circuit: "merkle",
    circuit_type: "merkle_proof",
    created_at: `2027-01-31T12:00:0${second}.000Z`,
    priority: 0,
    max_attempts: 4,
    attempts_spent: 4,
    losses: 0,
  });
  const before = { items: [task("c", 5), task("b", 4), task("a", 1)], next_cursor: "10" };
  const ids = ({ items }: { readonly items: readonly TaskView[] }) => items.map(({ task_id }) => task_id);

  /** A cluster in which the tasks `a`, `b` and `c` are now as given. */
  const refresh = (page: List<TaskView>, now = before.items, status = "failed", wanted = 100) =>
    withOlder(
      page,
      before,
      { wanted, status: status || undefined },
      {
        open: async () => now.filter((one) => !hasEnded(one.status)),
        ended: async (taskIds) => now.filter((one) => hasEnded(one.status) && taskIds.includes(one.task_id)),
      },
    );
  const nothingYet = { items: [], next_cursor: "20" };

  test("keeps the older tasks, but drops those missing from the rescanned range", async () => {
    const merged = await refresh({ items: [task("d", 6), task("b", 4)], next_cursor: "20" });
    expect(ids(merged)).toEqual(["d", "b", "a"]);
    expect(merged.next_cursor).toBe("10");
  });

  test("keeps everything if it has found nothing yet", async () => {
    expect(ids(await refresh(nothingYet))).toEqual(["c", "b", "a"]);
  });

  test("updates the older rows, and drops those that were deleted or no longer match", async () => {
    const now: TaskView[] = [
      { ...task("c", 5), status: "completed" },
      { ...task("b", 4), status: "pending" },
    ];
    expect((await refresh(nothingYet, now)).items).toEqual([]);
    expect((await refresh(nothingYet, now, "")).items).toEqual(now);
  });

  test("replaces the list if it reached the end, or filled the page", async () => {
    expect(ids(await refresh({ items: [] }))).toEqual([]);
    expect(ids(await refresh({ items: [task("d", 6)], next_cursor: "20" }, undefined, "failed", 1))).toEqual([
      "d",
    ]);
  });
});
