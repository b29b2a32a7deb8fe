/** Tests how a task's inline signals and its `input` file are merged into a command's input. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { ExactNumber, writeExactJson } from "../../src/util/exact-numbers.ts";
import { withInputFile } from "../../worker-sim/prover/files/input-file.ts";

const LARGE = "340282366920938463463374607431768211457";

test("large numbers in an input file stay exact for gnark, and are rejected rather than rounded for circom", async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-input-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = join(directory, "input.json");
  writeFileSync(path, `{"Root":"${LARGE}","Key":${LARGE}}`);
  const joined = await withInputFile({ Root: new ExactNumber(LARGE) }, path, true);
  expect(writeExactJson(joined)).toBe(`{"Root":${LARGE},"Key":${LARGE}}`);
  await expect(
    withInputFile({ Root: new ExactNumber(`${LARGE.slice(0, -1)}8`) }, path, true),
  ).rejects.toThrow("differs");
  await expect(withInputFile({ Root: LARGE }, path)).rejects.toThrow("decimal string");
});

test("a command receives a bus once, whichever forms the inline input and the file have", async () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-input-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const fields = ["p.x", "p.y"].map((name) => ({ name, count: 1 }));
  function merge(inline: Record<string, unknown>, file: object) {
    writeFileSync(join(directory, "input.json"), JSON.stringify({ ...file, s: 3 }));
    return withInputFile(inline, join(directory, "input.json"), false, fields);
  }
  const formsOf = (y: number) => [{ p: [1, y] }, { p: { y, x: 1 } }, { "p.x": 1, "p.y": y }];
  for (const inline of formsOf(2)) {
    for (const file of formsOf(2)) expect(await merge(inline, file)).toEqual({ ...inline, s: 3 });
    for (const file of formsOf(9)) await expect(merge(inline, file)).rejects.toThrow("differs");
  }
  expect(await merge({ "p.x": 1 }, { p: [1, 2] })).toEqual({ p: [1, 2], s: 3 });
  expect(await merge({ "p.x": 1 }, { "p.y": 2 })).toEqual({ "p.x": 1, "p.y": 2, s: 3 });
});
