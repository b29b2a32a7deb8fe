/**
 * Asks the cluster's permission for a slot's next proof shortly before the running one is expected to end, so
 * that the slot doesn't wait for a round trip.
 *
 * A heartbeat asks by listing the lease as proving. The cluster then no longer moves the task or holds it back
 * for a more urgent one, and starts the clock on its time limit. We therefore ask for only one lease per slot,
 * and list it as waiting again if the running proof takes longer than expected.
 */
import { canStartUnconfirmed, FRESH_MS } from "../decisions.ts";
import type { Job, Jobs } from "./jobs.ts";
import type { Progress } from "./progress.ts";

/** The limits on how long before the expected end of a proof we ask. Within them, it is two round trips. */
const LEAD_MS = { min: 25, max: FRESH_MS / 2 };
/** How long after the expected end we keep the permission. */
const OVERRUN_MS = FRESH_MS / 2;
/** After a longer proof, a round trip hardly matters, and we would rarely predict the end well enough. */
const PROOF_MS_MAX = 20_000;

export interface EarlyConfirmationOptions {
  readonly jobs: Jobs;
  readonly progress: Progress;
  /** The jobs that hold a proving slot. */
  readonly inSlot: ReadonlySet<Job>;
  /** Sends a heartbeat now. */
  readonly report: () => void;
  readonly signal: AbortSignal;
}

export class EarlyConfirmation {
  /** The duration of the last successful heartbeat. */
  roundTripMs = 0;
  readonly #options: EarlyConfirmationOptions;
  /** The jobs that we ask permission for, and until when. */
  readonly #asking = new Map<Job, number>();
  #timer: NodeJS.Timeout | undefined;

  constructor(options: EarlyConfirmationOptions) {
    this.#options = options;
  }

  /** Whether heartbeats should list this waiting job as proving. */
  asksFor(job: Job): boolean {
    return this.#asking.has(job);
  }

  /** Follows the jobs until the worker stops. */
  async watch(): Promise<void> {
    const { jobs, signal } = this.#options;
    while (!signal.aborted) {
      this.#review();
      await jobs.changed();
    }
    clearTimeout(this.#timer);
  }

  #review(): void {
    const { jobs, inSlot, report } = this.#options;
    const now = performance.now();
    const leadMs = Math.min(LEAD_MS.min + 2 * this.roundTripMs, LEAD_MS.max);
    let hasChanged = this.#dropExpired(now);
    const ends = this.#expectedEnds().filter((endsAt) => now < endsAt + OVERRUN_MS);
    const taken = new Set(inSlot);
    for (const endsAt of ends) {
      const next = now >= endsAt - leadMs ? jobs.next(1, taken) : undefined;
      if (next === undefined) break;
      taken.add(next);
      if (this.#asking.has(next) || !this.#gainsTime(next, Math.max(endsAt, now))) continue;
      this.#asking.set(next, endsAt + OVERRUN_MS);
      hasChanged = true;
    }
    if (hasChanged) report();
    const times = [...ends.map((endsAt) => endsAt - leadMs), ...this.#asking.values()];
    const reviewAt = Math.min(...times.filter((at) => at > now));
    clearTimeout(this.#timer);
    if (reviewAt < Infinity) this.#timer = setTimeout(() => this.#review(), reviewAt - now).unref();
  }

  /**
   * Forgets the jobs that have started, or should have. Returns whether the cluster must learn that one is
   * waiting again. That can happen even if it has got its slot, because another pool may be using the GPU.
   */
  #dropExpired(now: number): boolean {
    let hasExpired = false;
    for (const [job, until] of this.#asking) {
      const isWaiting = job.state === "waiting" && !job.abort.signal.aborted;
      if (!isWaiting || now >= until) this.#asking.delete(job);
      hasExpired ||= isWaiting && now >= until;
    }
    return hasExpired;
  }

  /** Returns when each short proof that is running should end, the earliest first. */
  #expectedEnds(): readonly number[] {
    const { inSlot, progress } = this.#options;
    const ends = [...inSlot].flatMap(({ lease, proving_since, load_allowance_ms }) => {
      const typicalMs = progress.typicalMs(lease.circuit) ?? Infinity;
      const isPredictable = proving_since !== undefined && load_allowance_ms === undefined;
      return isPredictable && typicalMs <= PROOF_MS_MAX ? proving_since + typicalMs : [];
    });
    return ends.sort((a, b) => a - b);
  }

  /** Whether the job will need permission at `startsAt`, and its time limit leaves room for an early start. */
  #gainsTime(job: Job, startsAt: number): boolean {
    const { lease } = job;
    const typicalMs = this.#options.progress.typicalMs(lease.circuit) ?? Infinity;
    if ((lease.max_runtime_ms ?? Infinity) < 2 * (typicalMs + FRESH_MS)) return false;
    return !canStartUnconfirmed(job, startsAt);
  }
}
