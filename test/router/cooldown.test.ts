import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Cooldown } from "../../src/router/util/cooldown.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "Date"] }));
afterEach(() => void vi.useRealTimers());

test("pauses between computations, even if the clock shows their duration only in the next event", async () => {
  const cooldown = new Cooldown();
  const began = Date.now();
  const starts: number[] = [];
  const compute = () => starts.push(Date.now() - began);
  const first = cooldown.run(500, compute).then(() => Date.now() - began);
  vi.setSystemTime(began + 2_000);
  const second = cooldown.run(500, compute);
  await vi.runAllTimersAsync();
  await second;
  expect(starts).toEqual([0, 2_500]);
  expect(await first).toBe(2_000);
});
