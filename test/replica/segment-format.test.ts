/** Tests the index entries of the segment format. */
import { expect, test } from "vitest";
import { contentOf, readSegment, SegmentWriter } from "../../src/replica/storage/record-pages.ts";
import { Machine, taskOf } from "../state-machine/machine.ts";

function segmentOf({ coordinator, records }: Machine): string {
  const writer = new SegmentWriter(1);
  for (const { table, key } of coordinator.takeChanges())
    if (table === "tasks" || table === "meta")
      writer.add(table, key, contentOf(table, key, records.get(table, key)));
  return writer.finish()[0]?.body ?? "";
}

test("a task's index entry preserves needs and takes_turns, with or without an owner", () => {
  const machine = new Machine();
  machine.submit({ task_id: "a", requires: { size: "large", gpu: "yes" } });
  machine.apply({
    type: "submit-task",
    task: taskOf({ task_id: "b" }),
    by: { owner: "ann", separate: true },
  });
  const entries = readSegment(1, segmentOf(machine)).flatMap(({ indexEntry }) => indexEntry ?? []);
  expect(entries.map(({ owner, needs, takes_turns }) => ({ owner, needs, takes_turns }))).toEqual([
    { needs: '\n["gpu","yes"]\n["size","large"]' },
    { owner: "ann", takes_turns: true },
  ]);
});
