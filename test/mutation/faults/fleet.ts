/** Faults in the order of prefetched tasks, and in the pool's handling of jobs. */
import { type Mutation, test } from "../mutation.ts";

const SEEDS = "test/simulated-fleet/simulation.test.ts";
const killer = test(SEEDS, "the invariants hold for seed %s");
const ADVICE = "test/worker-sim/advice.unit.test.ts";
const INCIDENTS = "test/simulated-fleet/incidents.test.ts";

export const fleet: readonly Mutation[] = [
  {
    id: "start-never-refused",
    fault: "a prefetched task starts although an urgent one is due",
    file: "src/state-machine/apply/leases.ts",
    before: "consent !== undefined && denyStartIfOutranked(state, started, consent)",
    after: "false",
    killer,
  },
  {
    id: "prefetch-never-moved",
    fault: "an urgent task waits behind a long proof while other slots take less urgent ones",
    file: "src/state-machine/apply/urgency.ts",
    before: "if (better === undefined) return undefined;",
    after: "return undefined;",
    killer,
  },
  {
    id: "slot-not-taken",
    fault: "a pool proves its prefetched tasks at once, beside those in its slots",
    file: "worker-sim/pool/jobs/job-admission.ts",
    before: "inSlot.add(job);",
    after: "",
    killer,
  },
  {
    id: "consent-not-awaited",
    fault: "a prefetched task starts although the cluster has taken it back",
    file: "worker-sim/pool/jobs/job-admission.ts",
    before: 'await jobs.until(job, () => job.reported?.phase === "proving");',
    after: "",
    killer: test(ADVICE, "a prefetched task doesn't start if the cluster has taken it back"),
  },
  {
    id: "proof-not-continued",
    fault: "a pool that gets its own task again after an outage proves it a second time",
    file: "worker-sim/pool/jobs/job-runner.ts",
    before: "if (continueUnder(lease)) continue;",
    after: "",
    killer: test(INCIDENTS, "a restored cluster gives a pool the task that it is still proving"),
  },
  {
    id: "urgent-job-queued-last",
    fault: "an urgent task waits behind the tasks that its pool has prefetched",
    file: "worker-sim/pool/jobs/jobs.ts",
    before: "if (other === undefined) return;",
    after: "return;",
    killer: test(INCIDENTS, "an urgent task reaches a pool that has prefetched another"),
  },
  {
    id: "result-dropped-during-restore",
    fault: "a proof that ends while the cluster is being restored is thrown away",
    file: "worker-sim/pool/delivery/delivery.ts",
    before: "afterRefusal(error.code, error.founding_id === founding_id)",
    after: "afterRefusal(error.code, true)",
    killer,
  },
  {
    id: "spooled-result-not-delivered",
    fault: "a pool that restarts leaves the results of its last run on the disk",
    file: "worker-sim/pool/delivery/delivery.ts",
    before: "!signal.aborted && (await deliverSpooled(sender, spool, result))",
    after: "false",
    killer,
  },
  {
    id: "halted-grant-started",
    fault: "a grant that is repeated during a pause starts its proof",
    file: "worker-sim/pool/jobs/job-runner.ts",
    before: "else if (lease.halted) halt(job);",
    after: "",
    killer: test(ADVICE, "a task doesn't start if its grant is resent while the circuit is paused"),
  },
  {
    id: "halted-lease-started",
    fault: "a lease that is resumed during a pause starts its proof",
    file: "worker-sim/pool/jobs/job-runner.ts",
    before: "if (halted && isBeforeProof(job)) halt(job);",
    after: "",
    killer: test(SEEDS, "a task whose lease is resumed during a pause does not start"),
  },
  {
    id: "order-not-corrected",
    fault: "a pool keeps the wrong order in which its leases have arrived",
    file: "worker-sim/pool/jobs/job-runner.ts",
    before: "jobs.putAhead(job, ahead_of);",
    after: "",
    killer: test(
      ADVICE,
      "an urgent task still starts first if the lease that it was told to overtake no longer exists",
    ),
  },
  {
    id: "crash-taken-for-timeout",
    fault: "a new leader spends an attempt of a task whose worker has crashed",
    file: "src/replica/leader/worker-liveness.ts",
    before: "inherited && heartbeat_at <= this.#startedAt",
    after: "false",
    killer: test(SEEDS, "a new leader does not mistake a crashed worker for a slow one"),
  },
  {
    id: "retry-left-to-loaded",
    fault:
      "a machine idles beside a failed task, because the task ahead of it is left to a machine with the key",
    file: "src/state-machine/apply/key-loads.ts",
    before: "state.rules < RULE.loadsForRetries",
    after: "true",
    killer: test(SEEDS, "an idle machine loads a key for a failed task that is behind others"),
  },
];
