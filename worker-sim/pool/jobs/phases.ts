/**
 * Reports the phase of each lease to the cluster: `fetching`, `waiting`, `proving` or `delivering`. Every
 * heartbeat lists the phases, and we send an extra heartbeat once a new phase has lasted about a second.
 *
 * We don't report shorter waits, because that would delay the proof by a round trip. The cluster may reassign
 * a task that is reported as fetching or waiting, so the pool would have to confirm the lease before starting the proof.
 */
import type { HeartbeatRequest } from "../../../src/api/workers.ts";
import type { LeasePhase } from "../../../src/state-machine/records.ts";
import { canStartUnconfirmed, FRESH_MS } from "../decisions.ts";
import { isUnstarted, type Job, type Jobs } from "./jobs.ts";
import type { Progress } from "./progress.ts";

/** The delay between a change to a job and the check for unreported phases. */
const CHECK_DELAY_MS = FRESH_MS / 4;

export type Listing = HeartbeatRequest["leases"];

interface Change {
  readonly phase: LeasePhase;
  readonly since: number;
  readonly due: number;
  /** Whether the phase has lasted long enough to be reported. */
  readonly hasLasted?: boolean;
}

export interface PhasesOptions {
  readonly jobs: Jobs;
  readonly progress: Progress;
  /** Returns the number of proofs that could begin now. */
  readonly freeSlots: () => number;
  /** Whether to ask for permission to start this job, although it is still waiting for a slot. */
  readonly startsNext: (job: Job) => boolean;
  /** Whether this job's proof is so short that a prefetched task normally starts while its lease is fresh. */
  readonly isBrief: (job: Job) => boolean;
  /** Sends a heartbeat now. */
  readonly report: () => void;
  readonly signal: AbortSignal;
}

/** Starts reporting phase changes, and returns a function that builds a heartbeat's list of leases. */
export function reportPhases(options: PhasesOptions): () => Listing {
  const { jobs, progress, freeSlots, startsNext, isBrief, report, signal } = options;
  function phases(): readonly (readonly [Job, LeasePhase])[] {
    let free = freeSlots();
    function phaseOf(job: Job): LeasePhase {
      const { state, stalled, proving_since } = job;
      if (state === "proving" && job.is_off_the_clock) return "fetching";
      if (state === "starting" || (state === "waiting" && startsNext(job))) return "proving";
      if (state === "reporting") return proving_since === undefined ? "fetching" : "proving";
      if (state !== "fetching") return state;
      if (free <= 0 || stalled === "room") return "waiting";
      if (stalled === undefined) free--;
      return job.awaits_disk ? "waiting" : "fetching";
    }
    return jobs.all.map((job) => [job, phaseOf(job)]);
  }

  /**
   * The jobs whose phase or note has changed since the last successful heartbeat, and when each change is due
   * to be reported.
   */
  let unreported = new Map<Job, Change>();
  let next: { readonly at: number; readonly timer: NodeJS.Timeout } | undefined;

  function scheduleCheck(at: number): void {
    if (signal.aborted || at >= (next?.at ?? Infinity)) return;
    clearTimeout(next?.timer);
    next = { at, timer: setTimeout(check, at - performance.now()).unref() };
  }

  function check(): void {
    const now = Math.max(performance.now(), next?.at ?? 0);
    const before = unreported;
    let isDue = false;
    next = undefined;
    unreported = new Map();
    for (const [job, phase] of phases()) {
      if (job.reported?.phase === phase && job.reported.note === job.note) continue;
      const seen = before.get(job);
      const change =
        seen?.phase === phase ? seen : { phase, since: now, due: now + FRESH_MS - CHECK_DELAY_MS };
      isDue ||= change.due <= now;
      // Back off exponentially while the cluster isn't responding.
      const entry =
        change.due <= now ? { ...change, due: now + (now - change.since), hasLasted: true } : change;
      unreported.set(job, entry);
      scheduleCheck(entry.due);
    }
    if (isDue) report();
  }

  async function watch(): Promise<void> {
    while (!signal.aborted) {
      await jobs.changed();
      scheduleCheck(performance.now() + CHECK_DELAY_MS);
    }
  }
  void watch();
  signal.addEventListener("abort", () => clearTimeout(next?.timer));

  /**
   * Whether to leave a job out of a heartbeat. Listing it would make it ask for permission in another heartbeat,
   * which would list the next jobs in turn, so that every proof would cost a round trip.
   */
  function isOmitted(job: Job): boolean {
    return isUnstarted(job) && !startsNext(job) && isBrief(job) && canStartUnconfirmed(job);
  }

  /**
   * Whether a job has only just begun to wait. Every job does so briefly on its way into a free slot, and if a
   * regular heartbeat listed that, an idle worker would take the task and repeat its downloads and its witness.
   */
  function isPassing(job: Job, phase: LeasePhase): boolean {
    const change = unreported.get(job);
    const hasLasted = change?.phase === phase && change.hasLasted;
    return phase === "waiting" && job.state === "waiting" && job.reported?.phase === "fetching" && !hasLasted;
  }

  return () =>
    phases()
      .filter(([job]) => !isOmitted(job))
      .map(([job, current]) => {
        const phase = isPassing(job, current) ? "fetching" : current;
        const { lease, proving_since, share, note, load_allowance_ms } = job;
        if (phase === "fetching" || phase === "waiting") {
          job.reported_unstarted = true;
          // This heartbeat gives up any permission to start that the job has received early.
          if (job.reported?.phase === "proving") delete job.reported;
        }
        const typical =
          proving_since === undefined
            ? undefined
            : progress.of(lease.circuit, performance.now() - proving_since);
        return { lease_id: lease.lease_id, progress: share ?? typical, phase, note, load_allowance_ms };
      });
}
