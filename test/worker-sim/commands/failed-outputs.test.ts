/** Tests the limits on how many output files of failed commands are retained, and for how long. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { openFailedOutputs } from "../../../worker-sim/commands/failed-outputs.ts";
import { eventually } from "../../support/eventually.ts";

const root = mkdtempSync(join(tmpdir(), "troika-outputs-"));
afterAll(() => rmSync(root, { recursive: true }));

test("the newest 100 files are retained for an hour, and their directory is removed when the pool exits", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const outputs = openFailedOutputs(false, root);
  const first = (await outputs.keep("first")) ?? "";
  for (let more = 0; more < 100; more++) await outputs.keep("more");
  expect([existsSync(first), readdirSync(dirname(first)).length]).toEqual([false, 100]);
  vi.advanceTimersByTime(3_600_000);
  vi.useRealTimers();
  await eventually("the files are gone", () => readdirSync(dirname(first)).length === 0);
  outputs.close();
  expect(readdirSync(root)).toEqual([]);
});

test("a pool removes the stale directory of a pool that died with its container", async () => {
  const left = join(root, "troika-failed-1.1.1.other.abc");
  mkdirSync(left);
  utimesSync(left, 0, 0);
  onTestFinished(openFailedOutputs(false, root).close);
  await eventually("the folder is gone", () => !existsSync(left));
  expect(readdirSync(root)).toEqual([]);
});

test("an unwritable directory doesn't mask the command's failure", async () => {
  const outputs = openFailedOutputs(false, join(root, "missing"));
  onTestFinished(outputs.close);
  expect(await outputs.keep("text")).toBeUndefined();
});
