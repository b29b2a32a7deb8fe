import { expect, test } from "vitest";
import { IgnoredRows } from "../../src/replica/recovery/ignored-rows.ts";
import { Damage } from "../../src/replica/storage/damage.ts";

/** Exports one event, after reading a damaged row that holds event 5. */
function exportEvent(seq: number) {
  const rows = new IgnoredRows(() => {});
  const response = rows.requireAllIn(() => {
    rows.add(new Damage("records", "wrong checksum (table events_0)"), '{"seq":5,"kind":"a"}');
    return new Response(`{"type":"event","seq":${seq},"kind":"a"}\n{"type":"end"}\n`);
  });
  return response?.text();
}

test("an export that lacks a damaged event fails, even if another event's number starts with the same digits", async () => {
  expect(await exportEvent(5)).toContain('"seq":5,');
  await expect(exportEvent(50)).rejects.toThrow("the export has stopped");
});

test("names the tasks and operations in a damaged log entry", () => {
  const lines: string[] = [];
  const body = JSON.stringify([{ task_id: "t-1" }, { operation_id: "order:7", payload: "private" }]);
  new IgnoredRows((line) => lines.push(line)).add(new Damage("log", "wrong checksum (table log)"), body);
  expect(lines).toEqual([
    'storage: ignored a wrong checksum (table log); it mentions "task_id":"t-1" "operation_id":"order:7"',
  ]);
});
