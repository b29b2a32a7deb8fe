import { expect, test } from "vitest";
import { runningTime } from "../../src/dashboard/model/format.ts";

test("a running task shows its elapsed time, even if the browser's clock is behind", () => {
  const after = (ms: number) => runningTime(1_000_000, 1_000_000 + ms);
  expect([-2_000, 4_999, 9_400, 200_000].map(after)).toEqual([
    "just started",
    "just started",
    "for 9 s",
    "for 3 min",
  ]);
});
