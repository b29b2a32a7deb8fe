/** Tests the phases that a heartbeat lists for a worker's leases. */
import { expect, onTestFinished, test, vi } from "vitest";
import type { LeaseOffer } from "../../src/api/workers.ts";
import { FRESH_MS } from "../../worker-sim/pool/decisions.ts";
import { Jobs } from "../../worker-sim/pool/jobs/jobs.ts";
import { reportPhases } from "../../worker-sim/pool/jobs/phases.ts";
import { Progress } from "../../worker-sim/pool/jobs/progress.ts";

/** Creates a worker with a free slot, whose only job the cluster knows as fetching. */
async function fetchingJob() {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const jobs = new Jobs(2);
  const sent: unknown[] = [];
  function heartbeat() {
    const [{ phase } = expect.unreachable()] = listing();
    job.reported = { phase, note: undefined };
    sent.push(phase);
  }
  const listing = reportPhases({
    jobs,
    progress: new Progress(),
    freeSlots: () => 1,
    startsNext: () => false,
    isBrief: () => false,
    report: heartbeat,
    signal: new AbortController().signal,
  });
  const lease = { task_id: "a", lease_id: "a.1", attempt: 1, circuit: "c" } as LeaseOffer;
  const job = jobs.add(lease) ?? expect.unreachable();
  await vi.advanceTimersByTimeAsync(5 * FRESH_MS);
  expect(sent.splice(0)).toEqual(["fetching"]);
  return { jobs, job, heartbeat, sent };
}

test.each([0, FRESH_MS / 2])(
  "a regular heartbeat doesn't offer a job to idle workers %i ms into its way to a free slot",
  async (ms) => {
    const { jobs, job, heartbeat, sent } = await fetchingJob();
    jobs.move(job, "waiting");
    await vi.advanceTimersByTimeAsync(ms);
    heartbeat();
    jobs.move(job, "starting");
    heartbeat();
    expect(sent).toEqual(["fetching", "proving"]);
  },
);

test("a job that keeps waiting is listed as waiting after a second, and from then on", async () => {
  const { jobs, job, heartbeat, sent } = await fetchingJob();
  jobs.move(job, "waiting");
  heartbeat();
  await vi.advanceTimersByTimeAsync(FRESH_MS);
  expect(sent).toEqual(["fetching", "waiting"]);
  await vi.advanceTimersByTimeAsync(5 * FRESH_MS);
  heartbeat();
  expect(sent).toEqual(["fetching", "waiting", "waiting"]);
});
