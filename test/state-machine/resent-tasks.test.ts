/** Tests resending a task after its input files have been erased. */
import { expect, test } from "vitest";
import type { NamedFiles } from "../../src/state-machine/file-records.ts";
import type { Caller } from "../../src/state-machine/owners.ts";
import { PipelineMachine } from "./graphs.ts";
import { taskOf } from "./machine.ts";

const DAY_MS = 86_400_000;
const [ann, bob] = [{ owner: "ann" }, { owner: "bob" }];
const NOT_FOUND = { code: "file-not-found" };

function setUp(v = 20) {
  const m = Object.assign(new PipelineMachine(), { v });
  m.begin();
  m.join("w", ["files"]);
  function upload(fileId: string, digit: string, by: Caller = ann) {
    const file = { file_id: fileId, sha256: digit.repeat(64), bytes: 1 };
    const limits = { files: 9, bytes: 99 };
    m.apply({ type: "open-file", file: { ...file, part_bytes: 9 }, hold_ms: DAY_MS, limits, by });
    m.apply({ type: "put-file-part", file_id: fileId, part: 0, tag: "t", by });
    m.apply({ type: "check-file", file_id: fileId, revision: 1, result: "matches", by });
    return file;
  }
  const taskWith = (taskId: string, files: NamedFiles) =>
    taskOf({ task_id: taskId, circuit: "c", registered: true, content_hash: "same", files });
  function send(taskId: string, files: NamedFiles, by: Caller = ann) {
    const task = taskWith(taskId, files);
    return m.apply({ type: "submit-task", task, input_retention: "until-proved", by }).outcome;
  }
  return { m, upload, taskWith, send };
}

test.each([
  [18, NOT_FOUND, "complete"],
  [19, { cached: true, task_id: "t", status: "completed" }, "deleted"],
])(
  "version %i handles a proved task that is resent with one erased and one new file",
  (v, outcome, fileState) => {
    const { m, upload, send } = setUp(v);
    const x = upload("x", "1");
    send("t", { x, y: upload("y", "2") });
    m.prove();
    expect(send("again", { x, y: upload("y2", "2") })).toMatchObject(outcome);
    expect(m.records.get("files", "y2")?.state).toBe(fileState);
  },
);

test("a batch recognizes a proved task whose file is erased", () => {
  const { m, upload, taskWith, send } = setUp();
  const x = upload("x", "1");
  send("t", { x });
  m.prove();
  const items = [{ index: 0, task: taskWith("again", { x }) }];
  expect(m.apply({ type: "submit-batch", items, by: ann }).outcome).toEqual({
    type: "batch-submitted",
    items: [{ index: 0, task_id: "t", cached: true, status: "completed" }],
  });
});

test.each([
  [19, NOT_FOUND],
  [20, { cached: true, task_id: "t", status: "pending" }],
])("version %i handles an open task that is resent with a missing copy of its file", (v, outcome) => {
  const { m, upload, send } = setUp(v);
  const x = upload("x", "1");
  send("t", { x });
  expect(send("again", { x: { ...x, file_id: "missing" } })).toMatchObject(outcome);
  expect(m.records.get("tasks", "t")?.files).toEqual({ x });
});

test("a missing file is rejected unless the caller has a task with that content", () => {
  const { m, upload, send } = setUp();
  const x = upload("x", "1");
  send("t", { x });
  expect(send("open-of-bob", { x }, bob)).toMatchObject(NOT_FOUND);
  m.prove();
  expect(send("of-bob", { x }, bob)).toMatchObject(NOT_FOUND);
  m.change("delete-task", "t");
  expect(send("after-deletion", { x })).toMatchObject(NOT_FOUND);
});

test("a duplicate neither adopts nor releases another owner's file", () => {
  for (const v of [19, 20]) {
    const { m, upload, send } = setUp(v);
    const { file_id, ...content } = upload("of-bob", "1", bob);
    send("t", { x: { url: "https://example.com/x", ...content } });
    expect(send("open", { x: { file_id, ...content } })).toMatchObject(NOT_FOUND);
    m.prove();
    expect(send("proved", { x: { file_id, ...content } })).toMatchObject({ cached: true });
    expect(m.records.get("files", file_id)).toMatchObject({ state: "complete", holds: 1, references: [] });
  }
});
