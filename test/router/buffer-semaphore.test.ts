import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { BufferSemaphore } from "../../src/router/util/buffer-semaphore.ts";

const HOUR_MS = 3_600_000;
const stalled = () => new Promise<never>(() => {});

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test("work keeps its permit for as long as it runs, and releases it when it fails", async () => {
  const places = new BufferSemaphore(1);
  const { promise, reject } = Promise.withResolvers();
  const first = places.run(() => promise);
  await vi.advanceTimersByTimeAsync(HOUR_MS);
  expect(places.run(stalled)).toBeUndefined();
  reject(new Error("the store is away"));
  await expect(first).rejects.toThrow("away");
  expect(await places.run(async () => "done")).toBe("done");
});

test("a permit is reclaimed if the runtime drops the request and its timers", async () => {
  const places = new BufferSemaphore(1);
  void places.run(stalled);
  vi.clearAllTimers();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(await places.run(async () => "done")).toBe("done");
});
