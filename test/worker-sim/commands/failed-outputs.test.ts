/** The files with the output of failed commands are bounded in number and in time. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { openFailedOutputs } from "../../../worker-sim/commands/failed-outputs.ts";
import { until } from "./processes.ts";

const root = mkdtempSync(join(tmpdir(), "troika-outputs-"));
afterAll(() => rmSync(root, { recursive: true }));

test("the newest hundred files stay for an hour, and their folder goes with the pool", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const outputs = openFailedOutputs(false, root);
  const first = (await outputs.keep("first")) ?? "";
  for (let more = 0; more < 100; more++) await outputs.keep("more");
  expect([existsSync(first), readdirSync(dirname(first)).length]).toEqual([false, 100]);
  vi.advanceTimersByTime(3_600_000);
  vi.useRealTimers();
  await until("the files are gone", () => readdirSync(dirname(first)).length === 0);
  outputs.close();
  expect(readdirSync(root)).toEqual([]);
});

test("a pool removes the old folder of one that ended with its container", async () => {
  const left = join(root, "troika-failed-1.1.1.other.abc");
  mkdirSync(left);
  utimesSync(left, 0, 0);
  onTestFinished(openFailedOutputs(false, root).close);
  await until("the folder is gone", () => !existsSync(left));
  expect(readdirSync(root)).toEqual([]);
});

test("a folder that cannot be written hides no failure", async () => {
  const outputs = openFailedOutputs(false, join(root, "missing"));
  onTestFinished(outputs.close);
  expect(await outputs.keep("text")).toBeUndefined();
});
