import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Places } from "../../src/router/compute/places.ts";

const HOUR_MS = 3_600_000;
const stalled = () => new Promise<never>(() => {});

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test("work keeps its place however long it waits, and frees it when it fails", async () => {
  const places = new Places(1);
  const { promise, reject } = Promise.withResolvers();
  const first = places.run(() => promise);
  await vi.advanceTimersByTimeAsync(HOUR_MS);
  expect(places.run(stalled)).toBeUndefined();
  reject(new Error("the store is away"));
  await expect(first).rejects.toThrow("away");
  expect(await places.run(async () => "done")).toBe("done");
});

test("the place of a request that the runtime has dropped with its timers becomes free", async () => {
  const places = new Places(1);
  void places.run(stalled);
  vi.clearAllTimers();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(await places.run(async () => "done")).toBe("done");
});
