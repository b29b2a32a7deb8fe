/** What the requests of an isolate share must not outlast a step back of the host's clock. */
import { afterEach, expect, test, vi } from "vitest";
import { ObservationCache } from "../../src/router/cluster-client/observation-cache.ts";

afterEach(() => vi.useRealTimers());

test("health and the leader are asked for again after the clock went back", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  const cache = new ObservationCache();
  expect(await cache.get("health", async () => "before")).toBe("before");
  vi.setSystemTime(Date.now() - 600_000);
  expect(await cache.get("health", async () => "after")).toBe("after");
  expect(await cache.get("health", async () => "too soon")).toBe("after");
});
