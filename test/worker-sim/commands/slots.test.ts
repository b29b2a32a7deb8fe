/** Tests GPU slots: when they enter and leave a cooldown, and when they are yielded to another pool. */
import { randomUUID } from "node:crypto";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { createSlots, type Slot, type Slots } from "../../../worker-sim/commands/slots.ts";
import { lockGpu } from "../../../worker-sim/machine/locks.ts";
import { eventually } from "../../support/eventually.ts";

const { signal } = new AbortController();
let slots: Slots;
beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout"] });
  slots = createSlots([`GPU-${randomUUID()}`, `GPU-${randomUUID()}`], () => true);
});
afterEach(() => void vi.useRealTimers());

const fail = () => slots.with({ circuit: "c", signal }, async (slot: Slot) => slots.failed(slot));

test("a GPU that keeps failing while another one works is disabled for increasing periods, until it succeeds", async () => {
  const long = Promise.withResolvers<void>();
  const proving = slots.with({ circuit: "c", signal }, () => long.promise);
  expect([await fail(), await fail(), await fail()]).toEqual([false, false, true]);
  const nextTry = fail();
  vi.advanceTimersByTime(60_000);
  expect(await nextTry).toBe(true);
  vi.advanceTimersByTime(119_999);
  expect(slots.gpusInCooldown).toHaveLength(1);
  vi.advanceTimersByTime(1);
  await slots.with({ circuit: "c", signal }, async (slot) => slots.accepted(slot, performance.now()));
  expect(await fail()).toBe(false);
  long.resolve();
  await proving;
});

test("no GPU enters a cooldown if all of them fail", async () => {
  for (let task = 0; task < 10; task++) expect(await fail()).toBe(false);
});

test.runIf(process.platform === "linux").each([
  [0, false],
  [300_000, true],
])(
  "a program gives up its GPU after a proof only if another pool has waited long enough (%i ms: %s)",
  async (waitedMs, yields) => {
    vi.useRealTimers();
    const over = new AbortController();
    let now = 0;
    // The mock clock advances a second on each read, which happens whenever another pool requests the GPU.
    const clock = vi.spyOn(performance, "now").mockImplementation(() => (now += 1_000));
    onTestFinished(() => clock.mockRestore());
    const program = { runs: true, respondsToJobs: true, prove: vi.fn(), end: vi.fn() };
    await slots.with({ circuit: "c", signal }, async (slot) => {
      slot.longRunning = {
        circuit: "c",
        directory: join(tmpdir(), randomUUID()),
        program,
        failed_at: [],
        used: true,
      };
      const waiters = Array.from({ length: waitedMs / 3_000 + 1 }, () =>
        lockGpu(slot.device ?? "", over.signal),
      );
      const began = now;
      await eventually("the other pool has waited", () => now > began + waitedMs + 1_000);
      over.abort();
      await Promise.allSettled(waiters);
    });
    expect(slots.loaded).toEqual(yields ? [] : ["c"]);
    await slots.close();
  },
);
