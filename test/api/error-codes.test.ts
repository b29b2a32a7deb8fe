import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { errorCodeOf } from "../../src/api/error-codes.ts";
import { renderAttempt, renderTask } from "../../src/api/render.ts";
import { MISMATCH_DEFERRED } from "../../src/state-machine/rejections.ts";
import type { TaskView } from "../../src/state-machine/views.ts";
import { Machine } from "../state-machine/machine.ts";

const textOf = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");

test.each([
  ["invalid-input: balances: needs 4 values", "invalid-input"],
  ["gpu:oom: the card is full", "gpu:oom"],
  ["ends-with-colon:: message", "ends-with-colon:"],
  ["without-message: ", "without-message"],
  ["two words: aren't a code", undefined],
  ["oops", undefined],
  [": no code", undefined],
  [undefined, undefined],
])("the code of %j is %j", (error, code) => {
  expect(errorCodeOf(error)).toBe(code);
});

test("a task that lost too many workers has the code given-up, and its attempts worker-lost", () => {
  const m = new Machine();
  m.submit({ task_id: "t" });
  for (let nth = 0; nth < 10; nth++) {
    m.register(`w${nth}`);
    m.grant(`w${nth}`, 1);
    m.apply({ type: "set-worker-state", worker_id: `w${nth}`, boot_id: "boot-1", state: "dead" });
  }
  const task = m.coordinator.query({ type: "task", task_id: "t" }) as TaskView;
  expect(renderTask(task)).toMatchObject({ status: "failed", error_code: "given-up" });
  expect(task.history.map(renderAttempt).at(-1)).toMatchObject({ error_code: "worker-lost" });
});

test("the reference lists exactly the codes that Troika produces", () => {
  const sourcesIn = (directory: string) =>
    readdirSync(new URL(`../../${directory}`, import.meta.url), { recursive: true, encoding: "utf8" })
      .filter((file) => file.endsWith(".ts"))
      .map((file) => textOf(`${directory}/${file}`))
      .join("\n");
  const found = (text: string, pattern: RegExp) => Array.from(text.matchAll(pattern), ([, code]) => code);
  const [union = ""] =
    /type ProverErrorCode =[^;]+/.exec(textOf("worker-sim/failures/prover-error.ts")) ?? [];
  const produced = [
    ...found(sourcesIn("src/state-machine"), /(?:error(?::| =)|[?:,]|^)\s+`([a-z-]+): /gm),
    ...found(union, /"([a-z-]+)"/g),
    ...found(sourcesIn("worker-sim/pool"), /error_code: "([a-z-]+)"/g),
    ...["given-up", "exit-N", "killed-SIGNAL", MISMATCH_DEFERRED],
  ];
  const [, section = ""] = textOf("docs/reference/tasks.md").split(/^## Error codes$/m);
  const firstCells = found(section.split("\n## ")[0] ?? "", /^\| (.*?) \|/gm).slice(1);
  expect(found(firstCells.join(), /`(.*?)`/g).sort()).toEqual([...new Set(produced)].sort());
});
