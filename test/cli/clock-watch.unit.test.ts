import { afterEach, expect, test, vi } from "vitest";
import { restartOnClockJump } from "../../cli/system/clock-watch.ts";
import type { Supervisor } from "../../cli/system/supervisor.ts";

afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

/**
 * Simulates a clock that jumps back by `backMs`, and a process that stalls just before its `nth` call to
 * `Date.now` or `performance.now`. Returns the reason for each resulting restart.
 */
function restartsWithStall(nth: number, backMs: number, isLocal = false): string[] {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  let [readings, offset] = [0, 1e12];
  const elapsed = () => (++readings < nth ? 0 : 5_000);
  vi.spyOn(performance, "now").mockImplementation(elapsed);
  vi.spyOn(Date, "now").mockImplementation(() => offset + elapsed());
  const reasons: string[] = [];
  const restart = (reason: string): void => void reasons.push(reason);
  restartOnClockJump({ restart, ending: new AbortController().signal } as Supervisor, { isLocal });
  offset -= backMs;
  vi.advanceTimersByTime(1_000);
  return reasons;
}

const READINGS = [2, 3, 4, 5, 6];

test.for(READINGS)("a stall before clock reading %i doesn't restart workerd", (nth) => {
  expect(restartsWithStall(nth, 0)).toEqual([]);
});

test.for(READINGS)("a stall before clock reading %i doesn't hide a backward clock jump", (nth) => {
  expect(restartsWithStall(nth, 3_000)).toEqual(["had its clock set back by 3 s"]);
});

test.for([
  [3_000, 0],
  [11_000, 1],
] as const)("a jump of %i ms restarts a local cluster %i times", ([backMs, restarts]) => {
  expect(restartsWithStall(0, backMs, true)).toHaveLength(restarts);
});
