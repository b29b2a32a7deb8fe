/**
 * Tests the Worker's timer helpers under Cloudflare's clock. A job takes steps of 4 ms until a timer of 20 ms
 * fires. A busy machine only lengthens the steps, so fewer of them fit.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import { startWorkerd, type Workerd } from "../support/workerd.ts";

let workerd: Workerd;
beforeAll(async () => {
  workerd = await startWorkerd({}, [], new URL("timers-worker.ts", import.meta.url));
});
afterAll(() => workerd.close());

async function steps(wait: string, jobs = 1): Promise<unknown> {
  return (await fetch(`${workerd.url}/${wait}?jobs=${jobs}`)).json();
}

test("the emulated clock stands still in a chain of short timers, and counts only the pauses of other chains", async () => {
  expect(await steps("setTimeout-0")).toBe("never");
  expect(await steps("setTimeout-0.9")).toBe("never");
  expect(await steps("setTimeout-1")).toBe(19);
});

test.for(["runAfter", "startTimer", "LazyTimer"])("%s waits for at least a millisecond", async (wait) => {
  expect(await steps(wait)).toBe(19);
});

test.for(["sleep", "yieldToEventLoop", "EventLoop"])(
  "%s lets the clock catch up after a step",
  async (wait) => {
    expect(await steps(wait)).toBeLessThanOrEqual(10);
  },
);

test("concurrent jobs stop the clock unless they share an event loop", async () => {
  expect(await steps("yieldToEventLoop", 2)).toBe("never");
  expect(await steps("EventLoop", 2)).toBeLessThanOrEqual(10);
});
