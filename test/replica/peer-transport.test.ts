/** Runs the same tests on each transport between replicas. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { stubsOf } from "../../src/protocol/stubs.ts";
import { CallDepth } from "../../src/replica/peers/call-depth.ts";
import { StubTransport, Timeouts } from "../../src/replica/peers/transport.ts";
import { CALLER, CASES, TestPeer } from "./peer-transport.ts";
import { Platform } from "./platform.ts";

const configuration = parseConfiguration({ CLUSTER_ID: "transport", REPLICAS: "3" });

describe("the in-process transport", () => {
  let platform: Platform;
  afterEach(() => platform.time.release());

  test.each(Object.keys(CASES))("%s", async (name) => {
    platform = new Platform({
      cluster: configuration.cluster_id,
      flush_ms: 2,
      create: (context, namespace) => {
        const transport = new StubTransport(stubsOf(namespace, configuration), new CallDepth(() => {}));
        const own = context.id.name?.split("/").at(-1) ?? "";
        return new TestPeer(own, transport, () => context.abort("ended by a test"));
      },
    });
    expect(await platform.time.outcome(platform.ask(CALLER, "/run", name), 60_000)).toBe("passed");
  });
});

test("a long timeout fires on time, and leaves no timer running a second after the response", async ({
  onTestFinished,
}) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const timeouts = new Timeouts();
  await timeouts.limit(Promise.resolve(), 10_000);
  await vi.advanceTimersByTimeAsync(1_000);
  expect(vi.getTimerCount()).toBe(0);

  const began = Date.now();
  const gaveUp = timeouts.limit(new Promise(() => {}), 9_500).catch(() => Date.now() - began);
  await vi.runAllTimersAsync();
  expect(await gaveUp).toBe(9_500);
});
