/**
 * Tests how a pool follows the scheduling advice (`halted` and `ahead_of`) in grants and heartbeat responses.
 * The races involved are too rare to be covered reliably by a seed of the fleet simulator.
 */
import { expect, onTestFinished, test } from "vitest";
import type { HeartbeatResponse, LeaseOffer } from "../../src/api/workers.ts";
import { Machine, NO_DEMAND } from "../../worker-sim/machine/admission-control.ts";
import { CircuitPauses } from "../../worker-sim/pool/jobs/circuit-pauses.ts";
import { createJobRunner, type JobRunnerOptions } from "../../worker-sim/pool/jobs/job-runner.ts";
import { type Job, Jobs } from "../../worker-sim/pool/jobs/jobs.ts";
import { PoolMetrics } from "../../worker-sim/pool/metrics.ts";

const leaseOf = (id: string, advice: object = {}) =>
  ({ task_id: id, lease_id: id, attempt: 1, circuit: "c", ...advice }) as LeaseOffer;

/**
 * Creates a single-slot runner whose proofs finish immediately, and records which tasks it proves and
 * releases. The cluster's heartbeat responses say that the leases in `lost` were taken back.
 */
function recordedRunner(lost: readonly string[] = []) {
  const proved: string[] = [];
  const released: string[] = [];
  const ended = new AbortController();
  onTestFinished(() => ended.abort());
  const workers = {
    release: async (leaseId: string) => released.push(leaseId),
    complete: async () => ({ leases: [] }),
  };
  const runner = createJobRunner({
    delivery: { client: { workers }, worker_id: "w", boot_id: "b", log() {}, signal: ended.signal },
    jobs: new Jobs(3),
    prover: {
      circuits: [{ name: "c" }],
      async prove({ task_id }: LeaseOffer) {
        proved.push(task_id);
        return { proof: {}, public_inputs: [], duration_ms: 1 };
      },
    },
    unsealing: { identities: new Map() },
    threads: () => 1,
    prefetch: () => 2,
    machine: new Machine(),
    pauses: new CircuitPauses(),
    metrics: new PoolMetrics(),
    memoryOf: () => NO_DEMAND,
    isEnding: () => false,
    report() {
      const listing = runner.listing();
      const leases = listing.map(({ lease_id }) => ({
        lease_id,
        directive: lost.includes(lease_id) ? "lost" : "continue",
      }));
      setImmediate(() => runner.follow({ leases, missing: [] } as unknown as HeartbeatResponse, listing));
    },
    onResize() {},
    onError(error: unknown) {
      throw error;
    },
  } as unknown as JobRunnerOptions);
  return { runner, proved, released };
}

test("a task doesn't start if its grant is resent while the circuit is paused", async () => {
  const { runner, proved, released } = recordedRunner();
  runner.take([leaseOf("paused", { halted: true }), leaseOf("other")]);
  await runner.finished();
  expect({ proved, released }).toEqual({ proved: ["other"], released: ["paused"] });
});

test("a lease that was refused for lack of capacity doesn't start if its grant is resent", async () => {
  const { runner, proved, released } = recordedRunner();
  runner.take(["a", "b", "c", "surplus"].map((id) => leaseOf(id)));
  await runner.finished();
  runner.take([leaseOf("surplus")]);
  await runner.finished();
  expect({ proved, released }).toEqual({ proved: ["a", "b", "c"], released: ["surplus"] });
});

test("a prefetched task doesn't start if the cluster has taken it back", async () => {
  const { runner, proved } = recordedRunner(["taken"]);
  runner.take([leaseOf("running"), leaseOf("taken"), leaseOf("kept")]);
  expect(runner.listing().map(({ phase }) => phase)).toContain("waiting");
  await runner.finished();
  expect(proved).toEqual(["running", "kept"]);
});

test("an urgent task still starts first if the lease that it was told to overtake no longer exists", async () => {
  const { runner, proved } = recordedRunner();
  runner.take([leaseOf("running"), leaseOf("usual"), leaseOf("urgent", { ahead_of: "gone" })]);
  const leases = [{ lease_id: "urgent", directive: "continue", ahead_of: "usual" }];
  runner.follow({ leases, missing: [] } as unknown as HeartbeatResponse, runner.listing());
  await runner.finished();
  expect(proved).toEqual(["running", "urgent", "usual"]);
});

test("an urgent task starts first if the lease that it overtakes ended before its grant arrived", () => {
  const jobs = new Jobs(3);
  const [ended, usual] = [jobs.add(leaseOf("ended")), jobs.add(leaseOf("usual"))] as [Job, Job];
  jobs.move(usual, "waiting");
  jobs.remove(ended);
  jobs.add(leaseOf("urgent", { ahead_of: "ended" }));
  expect(jobs.all.map(({ lease }) => lease.task_id)).toEqual(["urgent", "usual"]);
});

test("a task keeps its place when it continues under a new lease", () => {
  const jobs = new Jobs(3);
  for (const id of ["urgent", "usual"]) jobs.add(leaseOf(id));
  jobs.continueUnder(leaseOf("urgent", { lease_id: "renewed", attempt: 2 }));
  expect(jobs.all.map(({ lease }) => lease.lease_id)).toEqual(["renewed", "usual"]);
});
