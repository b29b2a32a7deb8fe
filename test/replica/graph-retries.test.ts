/**
 * Tests retrying a task with many ancestors, which the leader reopens in slices by proposing follow-up
 * commands.
 */
import { expect, onTestFinished, test } from "vitest";
import { putCircuit, taskOf } from "../state-machine/machine.ts";
import { Group } from "./harness.ts";

const CHAIN = 800;

test.each([
  [100, { status: "failed", error: expect.stringContaining("the backlog is full") }],
  [CHAIN, { status: "blocked" }],
])("with MAX_BACKLOG=%i, retrying the last task of a long chain results in %j", async (limit, expected) => {
  const group = await Group.founded({ variables: { MAX_BACKLOG: String(limit) } });
  onTestFinished(() => group.release());
  await group.apply(putCircuit("c"));
  const step = (nth: number) =>
    taskOf({
      task_id: `t${nth}`,
      circuit: "c",
      registered: true,
      ...(nth > 0 && { after: { p: `t${nth - 1}` } }),
    });
  await group.apply({ type: "submit-task", task: step(0) });
  await group.apply({ type: "cancel-task", task_id: "t0" });
  for (let from = 1; from < CHAIN; from += 100) {
    const length = Math.min(100, CHAIN - from);
    const items = Array.from({ length }, (_, index) => ({ index, task: step(from + index) }));
    await group.apply({ type: "submit-batch", items });
  }
  await group.apply({ type: "retry-task", task_id: `t${CHAIN - 1}` });
  await group.time.pass(2_000);
  const shown = async (taskId: string) => {
    const query = { query: { type: "task", task_id: taskId }, consistency: "stale" };
    return (await group.time.outcome(group.call<{ result: object }>(group.leader, "/read", query))).result;
  };
  expect(await shown(`t${CHAIN - 1}`)).toMatchObject(expected);
  expect(await shown("t0")).toMatchObject({ status: limit === CHAIN ? "pending" : "cancelled" });
});
