/** Tests that caches shared between an isolate's requests expire when the host's clock jumps backward. */
import { afterEach, expect, test, vi } from "vitest";
import { ObservationCache } from "../../src/router/cluster-client/observation-cache.ts";

afterEach(() => vi.useRealTimers());

test("cached observations are refreshed after the clock jumps backward", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  const cache = new ObservationCache();
  expect(await cache.get("health", async () => "before")).toBe("before");
  vi.setSystemTime(Date.now() - 600_000);
  expect(await cache.get("health", async () => "after")).toBe("after");
  expect(await cache.get("health", async () => "too soon")).toBe("after");
});
