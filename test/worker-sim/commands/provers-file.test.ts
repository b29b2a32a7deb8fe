/** Tests which PROVERS_FILE contents are accepted, and that each mistake produces a short, readable error. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { readProversFile } from "../../../worker-sim/commands/provers-file.ts";

const directory = mkdtempSync(join(tmpdir(), "troika-provers-"));
const path = join(directory, "provers.json");
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function read(content: unknown) {
  writeFileSync(path, typeof content === "string" ? content : JSON.stringify(content));
  return readProversFile(path);
}

test("paths are relative to the provers file, and circuits with the same GPUs are grouped", () => {
  const { groups, hosts } = read({
    circuits: {
      a: { run: ["rapidsnark", "{zkey}"] },
      b: { run: ["./prove", "{folder}/keys", "{proof}"], gpus: [0, 1] },
      c: { run: ["/opt/prove"], gpus: [1, 0], grace_s: 30 },
    },
    hosts: { "files.internal:9000": { headers: { authorization: "Bearer x" } } },
  });
  expect(groups.map(({ name, commands }) => [name, Object.keys(commands)])).toEqual([
    ["a", ["a"]],
    ["b", ["b", "c"]],
  ]);
  expect(groups[0]?.commands.a).toEqual({ run: ["rapidsnark", "{zkey}"], grace_s: 10, disk_gb: 10 });
  expect(groups[1]?.commands.b?.run).toEqual([join(directory, "prove"), `${directory}/keys`, "{proof}"]);
  expect(hosts).toEqual({ "files.internal:9000": { headers: { authorization: "Bearer x" } } });
});

test.each([
  ["{", "isn't valid JSON"],
  [{ circuits: { a: {} } }, 'needs "run", "witness", or both'],
  [{ circuits: { a: { witness: ["x", "{input}", "{output}"] } } }, "must read {input} and write {witness}"],
  [
    { circuits: { a: { witness: ["x", "{input}", "{witness}"], slots: 2 } } },
    '"slots", which requires "run"',
  ],
  [
    { circuits: { a: { witness: ["x", "{input}", "{witness}"], run: ["y"] } } },
    'neither "run" nor "job" uses',
  ],
  [{ circuits: { a: { run: [] } } }, "circuits.a.run must"],
  [{ circuits: { a: { run: "./prove x" } } }, "circuits.a.run must be an array"],
  [{ circuits: { a: { run: ["x"], slots: "2" } } }, "circuits.a.slots must be a number"],
  [{ circuits: { a: { run: ["x"], slots: 0 } } }, "must be at least 1"],
  [{ circuits: { a: { run: ["x"], shell: true } } }, 'circuits.a has an unknown field "shell"'],
  [{ circuits: { a: { run: ["x"], gpu: [0] } } }, 'Did you mean "gpus"?'],
  [{ a: { run: ["x"] } }, `The valid fields are circuits, hosts. Put each circuit's entry inside "circuits"`],
  [{ circuits: { a: { run: ["x"], slots: 2, gpus: [0] } } }, 'both "slots" and "gpus"'],
  [{ circuits: { a: { run: ["x"], done: "ok" } } }, '"done", which requires "job"'],
  [{ circuits: { a: { run: ["x", "{witness}"], job: "prove" } } }, 'Move it to "job"'],
  [{ circuits: { a: { run: ["x"], job: "one\ntwo" } } }, "must be one line"],
  [{ circuits: { merkle: { run: ["x"] } } }, "merkle is a built-in circuit"],
  [
    { circuits: { a: { run: ["x"], gpus: [0] }, b: { run: ["x"], gpus: [0, 1] } } },
    'GPU 0 is in two different lists. Circuits that share a GPU need the same "gpus"',
  ],
])("rejects %j", (content, sentence) => {
  expect(() => read(content)).toThrow(sentence);
  expect(() => read(content)).toThrow(`PROVERS_FILE is "${path}", but `);
});

test("rejects a missing file", () => {
  expect(() => readProversFile("/nowhere.json")).toThrow("doesn't exist");
});
