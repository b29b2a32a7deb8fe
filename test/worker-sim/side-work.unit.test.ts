/** Tests when a pool calculates witnesses ahead of their slots, and when it asks to start a proof early. */
import { setImmediate } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import type { LeaseOffer } from "../../src/api/workers.ts";
import { Machine, NO_DEMAND } from "../../worker-sim/machine/admission-control.ts";
import { EarlyConfirmation } from "../../worker-sim/pool/jobs/early-confirmation.ts";
import { createJobAdmission, type JobAdmissionOptions } from "../../worker-sim/pool/jobs/job-admission.ts";
import { Jobs } from "../../worker-sim/pool/jobs/jobs.ts";
import { Progress } from "../../worker-sim/pool/jobs/progress.ts";

/** Creates a worker with one slot and 4 GB of memory. */
function worker() {
  const jobs = new Jobs(10);
  const machine = new Machine({ memory_gb: 4 });
  const options = { jobs, machine, threads: () => 1, memoryOf: () => NO_DEMAND, report() {}, onResize() {} };
  const admission = createJobAdmission(options as unknown as JobAdmissionOptions, () => {});
  const started: string[] = [];
  function add(id: string, more: object = {}) {
    const lease = { task_id: id, lease_id: id, attempt: 1, circuit: "c", ...more } as LeaseOffer;
    const job = jobs.add(lease) ?? expect.unreachable();
    const turn = admission.turnOf(job);
    /** Starts a witness, and returns the function that finishes it. */
    function calculate(concurrency: number, gb = 0): () => void {
      const done = Promise.withResolvers<void>();
      void turn.aside({ kind: "thread", concurrency, bytes: gb * 1e9 }, () => {
        started.push(id);
        return done.promise;
      });
      return done.resolve;
    }
    return { job, turn, calculate };
  }
  return { jobs, admission, add, started: () => setImmediate(started) };
}

test("an urgent task's witness is calculated before those that were already waiting", async () => {
  const { add, started } = worker();
  const finish = add("a").calculate(1);
  add("b").calculate(1);
  await started();
  add("urgent", { ahead_of: "b" }).calculate(1);
  finish();
  expect(await started()).toEqual(["a", "urgent"]);
});

test("witnesses stay within the pool's memory, and one that exceeds it runs alone", async () => {
  const { add, started } = worker();
  const finishers = [add("a").calculate(9, 2), add("b").calculate(9, 2)];
  add("huge").calculate(9, 20);
  add("c").calculate(9, 1);
  expect(await started()).toEqual(["a", "b"]);
  for (const finish of finishers) finish();
  expect(await started()).toEqual(["a", "b", "huge"]);
});

test.each([
  ["is asked for one task, and given back if its proof doesn't start", {}, true],
  ["isn't asked for a task with a tight time limit", { max_runtime_ms: 3_000 }, false],
])("permission to start early %s", async (_, more, asks) => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  const ended = new AbortController();
  onTestFinished(() => void vi.useRealTimers());
  onTestFinished(() => ended.abort());
  const { jobs, admission, add } = worker();
  const progress = new Progress();
  progress.took("c", 2_000);
  const report = vi.fn();
  const early = new EarlyConfirmation({
    jobs,
    progress,
    inSlot: admission.inSlot,
    report,
    signal: ended.signal,
  });
  void early.watch();
  const [running, ...waiting] = [add("a"), add("b", more), add("c")] as const;
  await running.turn.begin();
  for (const { turn } of waiting) void turn.slot();
  async function askedAfter(ms: number): Promise<readonly boolean[]> {
    await setImmediate();
    await vi.advanceTimersByTimeAsync(ms);
    return waiting.map(({ job }) => early.asksFor(job));
  }
  expect(await askedAfter(1_900)).toEqual([false, false]);
  expect(await askedAfter(100)).toEqual([asks, false]);
  // The next job gets the slot, but doesn't begin, as if another pool were using the GPU.
  running.turn.proved();
  expect(await askedAfter(100)).toEqual([asks, false]);
  expect(await askedAfter(500)).toEqual([false, false]);
  expect(report).toHaveBeenCalledTimes(asks ? 2 : 0);
});
