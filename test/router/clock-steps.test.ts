/** The router on a host whose clock is wrong, or is set back. */
import { afterEach, expect, test, vi } from "vitest";
import { ObservationCache } from "../../src/router/cluster-client/observation-cache.ts";
import { answer } from "./answer.ts";
import { applied, fakeGroup, NAMES } from "./fake-group.ts";

afterEach(() => vi.useRealTimers());

test("health and the leader are asked for again after the clock went back", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  const cache = new ObservationCache();
  expect(await cache.get("health", async () => "before")).toBe("before");
  vi.setSystemTime(Date.now() - 600_000);
  expect(await cache.get("health", async () => "after")).toBe("after");
  expect(await cache.get("health", async () => "too soon")).toBe("after");
});

test("a router whose clock is hours ahead passes a near deadline on to the group", async () => {
  const deadline = Date.now() + 60_000;
  vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 14 * 3_600_000 });
  const fake = fakeGroup();
  const outcome = { type: "submitted", task_id: "t", status: "pending", cached: false };
  for (const name of NAMES) fake.behave(name, () => ({ ...applied(1), outcome }));
  const body = JSON.stringify({ leaves: ["01"], deadline: new Date(deadline).toISOString() });
  expect(await answer(fake, "/api/v1/tasks/merkle", { method: "POST", body })).toMatchObject({
    status: 202,
    body: { warnings: [expect.stringContaining("by the router's clock")] },
  });
  expect(fake.calls).toMatchObject([{ body: { command: { task: { deadline } } } }]);
});
