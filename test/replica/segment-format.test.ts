/**
 * Tests the versions of the segment format. Older releases support only formats up to version 3, so replicas
 * must keep writing that version during a rolling upgrade. An older release must never receive a segment that
 * it would misread.
 */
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

test.each([
  [7, 3],
  [8, 4],
])("state machine version %i writes segments in format version %i", (rules, version) => {
  const machine = new Machine();
  machine.v = rules;
  machine.submit({ task_id: "t" });
  expect(segmentOf(machine)).toContain(`{"v":${version},"entries":`);
});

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
