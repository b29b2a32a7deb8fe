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
