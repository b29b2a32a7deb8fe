/** When the slot of a GPU rests, and when it gets another try. */
import { randomUUID } from "node:crypto";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { createSlots, type Slot, type Slots } from "../../../worker-sim/commands/slots.ts";

const { signal } = new AbortController();
let slots: Slots;
beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout"] });
  slots = createSlots([`GPU-${randomUUID()}`, `GPU-${randomUUID()}`], () => true);
});
afterEach(() => void vi.useRealTimers());

const fail = () => slots.with({ circuit: "c", signal }, async (slot: Slot) => slots.failed(slot));

test("a GPU that fails beside a long proof rests ever longer, until it proves again", async () => {
  const long = Promise.withResolvers<void>();
  const proving = slots.with({ circuit: "c", signal }, () => long.promise);
  expect([await fail(), await fail(), await fail()]).toEqual([false, false, true]);
  const next_try = fail();
  vi.advanceTimersByTime(60_000);
  expect(await next_try).toBe(true);
  vi.advanceTimersByTime(119_999);
  expect(slots.resting).toHaveLength(1);
  vi.advanceTimersByTime(1);
  await slots.with({ circuit: "c", signal }, async (slot) => slots.accepted(slot, performance.now()));
  expect(await fail()).toBe(false);
  long.resolve();
  await proving;
});

test("no GPU rests if all of them fail", async () => {
  for (let task = 0; task < 10; task++) expect(await fail()).toBe(false);
});
