/** Tests which of a file's holds a request ends. */
import { describe, expect, test } from "vitest";
import type { NamedHold } from "../../src/state-machine/file-records.ts";
import type { Caller } from "../../src/state-machine/owners.ts";
import { PipelineMachine } from "./graphs.ts";
import { putCircuit, taskOf } from "./machine.ts";

const HOUR_MS = 3_600_000;
const ann = { owner: "ann" };
const FILE = { file_id: "f", sha256: "1".repeat(64), bytes: 0 };

function setUp(v: number) {
  const m = Object.assign(new PipelineMachine(), { v });
  m.begin();
  m.join("w", ["files"]);
  let count = 0;
  function upload(key: string, by: Caller = ann, file = FILE): NamedHold {
    const hold = { file_id: file.file_id, scope: by.owner, key };
    m.apply({
      type: "open-file",
      file: { ...file, part_bytes: 9 },
      hold_ms: HOUR_MS,
      limits: { files: 9, bytes: 99 },
      client_key: { scope: hold.scope, key, digest: "d" },
      by,
    });
    m.apply({ type: "check-file", file_id: file.file_id, revision: 0, result: "matches", by });
    return hold;
  }
  const task = (content = `${++count}`) =>
    taskOf({
      task_id: `t${++count}`,
      circuit: "c",
      registered: true,
      content_hash: content,
      files: { a: FILE },
    });
  function complete(holds: readonly NamedHold[], by: Caller) {
    const result = { task_id: `r${++count}`, circuit: "c", registered: true, verified: false } as const;
    m.apply({ type: "submit-task", task: taskOf(result), by: ann });
    const [leaseId = ""] = m.grant("w", 1);
    const lease = { lease_id: leaseId, worker_id: "w", proof: { file_id: "f" }, proof_digest: "d" };
    return m.apply({ type: "complete-lease", ...lease, holds, by });
  }
  const requests = {
    task: (holds: readonly NamedHold[]) => m.apply({ type: "submit-task", task: task(), holds, by: ann }),
    duplicate: (holds: readonly NamedHold[]) =>
      m.apply({ type: "submit-task", task: task("same"), holds, by: ann }),
    batch: (holds: readonly NamedHold[]) =>
      m.apply({ type: "submit-batch", items: [{ index: 0, task: task(), holds }], by: ann }),
    circuit: (holds: readonly NamedHold[]) =>
      m.apply({ ...putCircuit("other"), files: { key: FILE }, holds, by: ann }),
    completion: (holds: readonly NamedHold[]) => complete(holds, ann),
    replay: (holds: readonly NamedHold[]) => m.apply({ type: "end-holds", holds, by: ann }),
    release: (holds: readonly NamedHold[]) =>
      m.apply({ type: "release-file", file_id: "f", keep_ms: 0, holds, by: ann }),
  };
  return { m, upload, complete, requests, holds: () => m.records.get("files", "f")?.holds };
}

describe.each(["task", "duplicate", "batch", "circuit", "completion", "release"] as const)("a %s", (kind) => {
  function withThreeUploads(v = 20) {
    const { requests, ...rest } = setUp(v);
    const [a, b] = [rest.upload("a"), rest.upload("b"), rest.upload("c")] as const;
    const send = (...holds: readonly NamedHold[]) =>
      expect(requests[kind](holds).outcome.type).not.toBe("refused");
    return { ...rest, a, b, send };
  }

  test.each([
    [19, 1],
    [20, 2],
  ])("that is repeated with the same name in version %i leaves %i of three holds", (v, left) => {
    const { a, send, holds } = withThreeUploads(v);
    send(a);
    send(a);
    expect(holds()).toBe(left);
  });

  test("without a name ends any one hold", () => {
    const { send, holds } = withThreeUploads();
    send();
    send();
    expect(holds()).toBe(1);
  });

  test("ends nothing if the name is unknown, another token's, or about another file", () => {
    const { a, send, holds, upload } = withThreeUploads();
    const other = upload("other", ann, { ...FILE, file_id: "g", sha256: "2".repeat(64) });
    send({ ...a, key: "unknown" });
    send({ ...a, scope: "bob" });
    send({ ...other, file_id: "f" });
    expect(holds()).toBe(3);
  });

  test("ends nothing if the hold has expired", () => {
    const { m, a, send, holds, upload } = withThreeUploads();
    m.time += HOUR_MS;
    upload("later");
    send(a);
    expect(holds()).toBe(1);
  });
});

test("a task ends the holds of two equal uploads, so deleting it deletes the file", () => {
  const { m, upload, requests } = setUp(20);
  const [a, b] = [upload("a"), upload("b")];
  const { outcome } = requests.task([a, b, a]);
  const taskId = outcome.type === "submitted" ? outcome.task_id : "";
  m.change("cancel-task", taskId);
  m.change("delete-task", taskId);
  expect(m.records.get("files", "f")?.state).toBe("deleted");
});

test("a replay ends only the holds that it names, and only once", () => {
  const { upload, requests, holds } = setUp(20);
  const [a] = [upload("a"), upload("b")];
  for (const named of [[], [a, a], [a, { ...a, key: "b", scope: "bob" }]]) requests.replay(named);
  expect(holds()).toBe(1);
});

test("repeating an upload whose hold has ended places no hold", () => {
  const { upload, requests, holds } = setUp(20);
  requests.task([upload("a")]);
  upload("a");
  expect(holds()).toBe(0);
});

test.each([
  [19, 0],
  [20, 1],
])("in version %i, a task that refers to a result leaves %i of the prover's holds", (v, left) => {
  const { upload, complete, requests, holds } = setUp(v);
  const gpu = { owner: "gpu" };
  const first = upload("a", gpu);
  upload("b", gpu);
  expect(complete([first], gpu).outcome.type).toBe("completed");
  expect(requests.task([]).outcome.type).toBe("submitted");
  expect(holds()).toBe(left);
});
