/** What heartbeats say of a pool's leases, and when a change is worth a heartbeat of its own. */
import type { HeartbeatRequest } from "../../src/api/workers.ts";
import type { LeasePhase } from "../../src/state-machine/records.ts";
import { FRESH_MS } from "./decisions.ts";
import type { Job, Jobs } from "./jobs.ts";
import type { Progress } from "./progress.ts";

const LOOKS = 4;

export type Listing = HeartbeatRequest["leases"];

export interface PhasesOptions {
  readonly jobs: Jobs;
  readonly progress: Progress;
  /** Returns the number of proofs that could begin now. */
  readonly freeSlots: () => number;
  /** Sends a heartbeat now. */
  readonly report: () => void;
  readonly signal: AbortSignal;
}

/** Returns the function that lists the leases for a heartbeat. */
export function reportPhases({ jobs, progress, freeSlots, report, signal }: PhasesOptions): () => Listing {
  function phases(): readonly (readonly [Job, LeasePhase])[] {
    let free = freeSlots();
    function phaseOf({ state, stalled, proving_since }: Job): LeasePhase {
      if (state === "starting") return "proving";
      if (state === "reporting") return proving_since === undefined ? "fetching" : "proving";
      if (state !== "fetching") return state;
      if (free <= 0 || stalled === "room") return "waiting";
      if (stalled === undefined) free--;
      return "fetching";
    }
    return jobs.all.map((job) => [job, phaseOf(job)]);
  }

  // A lease that was listed as waiting needs consent to start, so phases that pass quickly are better left unreported.
  let unreported = new Map<Job, { readonly phase: LeasePhase; readonly looks: number }>();
  const timer = setInterval(() => {
    const before = unreported;
    unreported = new Map();
    for (const [job, phase] of phases()) {
      if (job.reported?.phase === phase && job.reported.note === job.note) continue;
      const seen = before.get(job);
      unreported.set(job, { phase, looks: seen?.phase === phase ? seen.looks + 1 : 1 });
    }
    // While the cluster does not answer, the reports come ever more rarely.
    const isDue = (looks: number): boolean => looks >= LOOKS && Number.isInteger(Math.log2(looks));
    if ([...unreported.values()].some(({ looks }) => isDue(looks))) report();
  }, FRESH_MS / LOOKS).unref();
  signal.addEventListener("abort", () => clearInterval(timer));

  return () =>
    phases().map(([job, phase]) => {
      const { lease, proving_since, share, note, load_allowance_ms } = job;
      if (phase === "waiting") job.reported_waiting = true;
      const typical =
        proving_since === undefined
          ? undefined
          : progress.of(lease.circuit, performance.now() - proving_since);
      return { lease_id: lease.lease_id, progress: share ?? typical, phase, note, load_allowance_ms };
    });
}
