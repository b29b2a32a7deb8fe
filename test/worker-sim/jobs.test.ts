/**
 * Tests the table of leases that a pool holds. It must never hold more leases than it has slots, or accept
 * the same lease twice.
 */
import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import type { LeaseOffer } from "../../src/api/workers.ts";
import { type Job, Jobs } from "../../worker-sim/pool/jobs/jobs.ts";

function lease(leaseId: string): LeaseOffer {
  const input = { leaves: ["00"], leaf_index: 0 };
  return {
    lease_id: leaseId,
    task_id: leaseId,
    attempt: 1,
    circuit: "merkle",
    input,
    public_inputs: [],
    expires_at: "",
  };
}

test("a pool takes no more leases than it has slots", () => {
  const jobs = new Jobs(2);
  expect(jobs.add(lease("a"))).toBeDefined();
  expect(jobs.add(lease("b"))).toBeDefined();
  expect(jobs.add(lease("c"))).toBeUndefined();
  expect([jobs.size, jobs.free]).toEqual([2, 0]);
});

test("a late pull response does not restore a lease that has ended", () => {
  const jobs = new Jobs(1);
  const job = jobs.add(lease("a"));
  if (job === undefined) throw new Error("no room");
  jobs.remove(job);
  expect(jobs.free).toBe(1);
  expect([jobs.get("a"), jobs.knows("a"), jobs.knows("b")]).toEqual([undefined, true, false]);
});

test("the history of finished leases is bounded, and drops the oldest first", () => {
  const jobs = new Jobs(1);
  for (let i = 0; i < 2_000; i++) {
    const job = jobs.add(lease(String(i)));
    if (job !== undefined) jobs.remove(job);
  }
  expect([jobs.knows("0"), jobs.knows("1999")]).toEqual([false, true]);
  expect(Array.from({ length: 2_000 }, (_, i) => jobs.knows(String(i))).filter(Boolean)).toHaveLength(1_000);
});

test("changed() resolves when a lease is added or removed", async () => {
  const jobs = new Jobs(1);
  const hasEnded = (wait: Promise<void>) => Promise.race([wait.then(() => true), setImmediate(false)]);
  const came = jobs.changed();
  expect(await hasEnded(came)).toBe(false);
  const job = jobs.add(lease("a"));
  expect(await hasEnded(came)).toBe(true);
  const went = jobs.changed();
  expect(await hasEnded(went)).toBe(false);
  if (job !== undefined) jobs.remove(job);
  expect(await hasEnded(went)).toBe(true);
});

test("a proof continues under a new lease for its task, unless it has failed, been stopped or timed out", () => {
  const next = { ...lease("a"), lease_id: "a.2", attempt: 2, max_runtime_ms: 60_000 };
  const after = (change: (job: Job) => unknown) => {
    const jobs = new Jobs(1);
    const job = jobs.add(lease("a"));
    if (job !== undefined) change(job);
    return jobs.continueUnder(next) && jobs.get("a.2") === job && jobs.knows("a");
  };
  expect(after(() => {})).toBe(true);
  expect(after((job) => Object.assign(job, { state: "reporting" }))).toBe(false);
  expect(after((job) => job.abort.abort())).toBe(false);
  const began = (agoMs: number) => (job: Job) =>
    Object.assign(job, { state: "proving", proving_since: performance.now() - agoMs });
  expect([after(began(0)), after(began(60_000))]).toEqual([true, false]);
});
