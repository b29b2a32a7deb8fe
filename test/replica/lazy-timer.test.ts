import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { LazyTimer, SLICE_MS } from "../../src/runtime/lazy-timer.ts";

let fired: number[];
let timer: LazyTimer;
beforeEach(() => {
  vi.useFakeTimers({ now: 0 });
  fired = [];
  timer = new LazyTimer(() => fired.push(performance.now()));
});
afterEach(() => void vi.useRealTimers());

test.each([
  [10, 2_500],
  [2_500, 10],
  [500, 495],
])("a timer set for %i ms and then reset to %i ms fires once, at the new deadline", (firstMs, secondMs) => {
  timer.set(firstMs);
  vi.advanceTimersByTime(5);
  timer.set(secondMs);
  vi.runAllTimers();
  expect([fired, timer.isSet]).toEqual([[5 + secondMs], false]);
});

test("a stopped timer does not fire, and leaves no runtime timer after SLICE_MS", () => {
  timer.set(600_000);
  timer.stop();
  vi.advanceTimersByTime(SLICE_MS);
  expect([fired, vi.getTimerCount()]).toEqual([[], 0]);
});

test("alternating short and long deadlines do not accumulate runtime timers", () => {
  for (let turn = 0; turn < 500; turn++) {
    timer.set(60_000);
    timer.set(1);
    vi.advanceTimersByTime(1);
  }
  expect([fired.length, vi.getTimerCount()]).toEqual([500, 1]);
});

test.each([3_600_000, -3_600_000])(
  "a clock jump of %i ms shifts a deadline by at most SLICE_MS",
  (stepMs) => {
    timer.set(30_000);
    vi.setSystemTime(stepMs);
    vi.runAllTimers();
    expect(fired).toHaveLength(1);
    expect(Math.abs((fired[0] ?? 0) - 30_000)).toBeLessThanOrEqual(SLICE_MS);
  },
);

test("a timer that is set just after the clock jumps back does not fire early", () => {
  timer.set(600_000);
  vi.setSystemTime(-3_600_000);
  timer.set(600_000);
  vi.runAllTimers();
  expect(fired).toEqual([600_000]);
});
