/**
 * Tracks each worker's leases and free slots, and which workers serve each circuit. All of this is derived
 * from the records.
 */

import { type Instant, isFailing, LEASES_MAX, type WorkerRecord, type WorkerState } from "../records.ts";
import type { Rivals } from "../scheduling/avoidance.ts";
import { meets } from "../scheduling/needs.ts";
import { Tally } from "../scheduling/tally.ts";
import type { Counts } from "../views.ts";

interface WorkerUsage {
  worker: WorkerRecord | undefined;
  readonly leases: Set<string>;
  /** Leases that no heartbeat has listed yet. */
  readonly unstarted: Set<string>;
  /** Leases whose result is being delivered. They don't occupy a slot. */
  readonly delivering: Set<string>;
  /** Circuits for which this worker is counted as idle. */
  idle: readonly string[];
  /** Circuits for which this worker takes tasks when it has a free slot. */
  served: readonly string[];
  places: number;
  /** How many proofs the worker runs concurrently, excluding its prefetch capacity. */
  slots: number;
}

const NONE: ReadonlySet<string> = new Set();
const NO_CIRCUITS: readonly string[] = [];

/**
 * Whether the scheduler can rely on the worker: it is responsive, accepts tasks, and isn't paused for
 * repeated failures.
 */
export function isWorking({ state, draining, paused_until, max_concurrent_tasks }: WorkerRecord): boolean {
  return state === "active" && !draining && paused_until === undefined && max_concurrent_tasks > 0;
}

export class WorkerCapacity {
  /** Callbacks that run whenever a worker's record or leases change. */
  readonly watchers = new Set<(workerId: string) => void>();
  /**
   * Incremented on any worker change that could affect who may retry a failed task. Lease changes don't
   * count.
   */
  revision = 0;
  readonly #usageByWorker = new Map<string, WorkerUsage>();
  readonly #serving = new Map<string, Set<WorkerUsage>>();
  /** The number of workers that are neither dead nor draining, and their slots, by circuit. */
  readonly provers = new Tally();
  readonly slots_by_circuit = new Tally();
  /** The number of healthy workers that could start a proof now, per circuit. */
  readonly idle = new Tally();
  /** Maps each worker that has failed too many tasks in a row to the time when its pause ends. */
  readonly #failing = new Map<string, Instant>();
  readonly #byState: Record<WorkerState, number> = { active: 0, suspect: 0, dead: 0 };
  #leaseCapacity = 0;
  #leases = 0;

  setWorker(workerId: string, worker: WorkerRecord | undefined): void {
    const usage = this.#usageOf(workerId);
    if (usage.worker !== undefined) this.#byState[usage.worker.state]--;
    if (worker !== undefined) this.#byState[worker.state]++;
    if (!isSameRival(usage.worker, worker)) this.revision++;
    usage.worker = worker;
    this.#refresh(workerId, usage);
  }

  addLease(workerId: string, leaseId: string): void {
    const usage = this.#usageOf(workerId);
    usage.leases.add(leaseId);
    usage.unstarted.add(leaseId);
    this.#leases++;
    this.#refresh(workerId, usage);
  }

  startLease(workerId: string, leaseId: string, delivering: boolean): void {
    const usage = this.#usageOf(workerId);
    usage.unstarted.delete(leaseId);
    if (delivering === usage.delivering.has(leaseId)) return;
    if (delivering) usage.delivering.add(leaseId);
    else usage.delivering.delete(leaseId);
    this.#refresh(workerId, usage);
  }

  removeLease(workerId: string, leaseId: string): void {
    const usage = this.#usageOf(workerId);
    if (usage.leases.delete(leaseId)) this.#leases--;
    usage.unstarted.delete(leaseId);
    usage.delivering.delete(leaseId);
    this.#refresh(workerId, usage);
  }

  leases(workerId: string): ReadonlySet<string> {
    return this.#usageByWorker.get(workerId)?.leases ?? NONE;
  }

  /** The current leases of all workers. */
  *allLeases(): Iterable<string> {
    for (const { leases } of this.#usageByWorker.values()) yield* leases;
  }

  /** Leases that no heartbeat has listed yet. The worker may not have received them. */
  unstarted(workerId: string): ReadonlySet<string> {
    return this.#usageByWorker.get(workerId)?.unstarted ?? NONE;
  }

  /**
   * Returns how many more leases the worker can take. Never negative, even if it has re-registered with a
   * lower capacity.
   */
  free(worker: WorkerRecord): number {
    const usage = this.#usageByWorker.get(worker.worker_id);
    const taken = usage === undefined ? 0 : usage.leases.size - usage.delivering.size;
    // A worker gets no more leases than one heartbeat can list.
    const heartbeatHeadroom = Math.max(LEASES_MAX, worker.max_concurrent_tasks) - (usage?.leases.size ?? 0);
    return Math.max(0, Math.min(worker.max_concurrent_tasks - taken, heartbeatHeadroom));
  }

  /** Number of proofs that the worker could start now. */
  idleSlots(worker: WorkerRecord): number {
    return Math.max(0, this.free(worker) - (worker.prefetch ?? 0));
  }

  /**
   * Yields the workers that serve this circuit and meet these requirements, even if they are busy, in no
   * particular order.
   */
  *serving(circuit: string, needs: string): Iterable<WorkerRecord> {
    for (const { worker } of this.#serving.get(circuit) ?? [])
      if (worker !== undefined && meets(worker, needs)) yield worker;
  }

  rivals(circuit: string, needs: string): Rivals {
    let online: readonly WorkerRecord[] | undefined;
    let working: readonly WorkerRecord[] | undefined;
    return {
      online: () => (online ??= [...this.serving(circuit, needs)]),
      working: () => (working ??= [...this.serving(circuit, needs)].filter(isWorking)),
      isIdle: (worker) => this.idleSlots(worker) > 0,
    };
  }

  /** Number of workers that failed too many tasks in a row and have had no accepted proof since. */
  get failing(): number {
    return this.#failing.size;
  }

  /** Whether any worker is paused at `now`. */
  pauses(now: Instant): boolean {
    for (const until of this.#failing.values()) if (now < until) return true;
    return false;
  }

  get workers(): Counts["workers"] {
    const { active, suspect, dead } = this.#byState;
    return { total: active + suspect + dead, active, suspect, dead };
  }

  get slots(): Counts["capacity"] {
    return { total: this.#leaseCapacity, used: this.#leases, available: this.#leaseCapacity - this.#leases };
  }

  #usageOf(workerId: string): WorkerUsage {
    let usage = this.#usageByWorker.get(workerId);
    if (usage === undefined) {
      usage = {
        worker: undefined,
        leases: new Set(),
        unstarted: new Set(),
        delivering: new Set(),
        idle: NO_CIRCUITS,
        served: NO_CIRCUITS,
        places: 0,
        slots: 0,
      };
      this.#usageByWorker.set(workerId, usage);
    }
    return usage;
  }

  #refresh(workerId: string, usage: WorkerUsage): void {
    const { worker, leases, delivering } = usage;
    const takesMore = worker !== undefined && worker.state !== "dead" && !worker.draining;
    const places = takesMore ? Math.max(worker.max_concurrent_tasks, leases.size) : leases.size;
    this.#leaseCapacity += places - usage.places;
    usage.places = places;
    if (takesMore) {
      const slots =
        Math.max(worker.max_concurrent_tasks, leases.size - delivering.size) - (worker.prefetch ?? 0);
      this.#serve(usage, worker.circuits, slots);
    } else this.#serve(usage, NO_CIRCUITS, 0);

    if (takesMore && isFailing(worker)) this.#failing.set(workerId, worker.paused_until ?? 0);
    else this.#failing.delete(workerId);
    const idle = worker && isWorking(worker) && this.idleSlots(worker) > 0 ? worker.circuits : NO_CIRCUITS;
    if (idle !== usage.idle) {
      for (const circuit of usage.idle) this.idle.add(circuit, -1);
      for (const circuit of idle) this.idle.add(circuit, 1);
      usage.idle = idle;
    }
    if (worker === undefined && leases.size === 0) this.#usageByWorker.delete(workerId);
    for (const changed of this.watchers) changed(workerId);
  }

  #serve(usage: WorkerUsage, circuits: readonly string[], slots: number): void {
    if (circuits === usage.served && slots === usage.slots) return;
    for (const circuit of usage.served) {
      this.provers.add(circuit, -1);
      this.slots_by_circuit.add(circuit, -usage.slots);
      const serving = this.#serving.get(circuit);
      serving?.delete(usage);
      if (serving?.size === 0) this.#serving.delete(circuit);
    }
    for (const circuit of circuits) {
      this.provers.add(circuit, 1);
      this.slots_by_circuit.add(circuit, slots);
      this.#serving.set(circuit, (this.#serving.get(circuit) ?? new Set()).add(usage));
    }
    usage.served = circuits;
    usage.slots = slots;
  }
}

/**
 * Whether a change to a worker has no effect on who may retry failed tasks. We don't need to compare
 * `capabilities`, because a registration that changes them also replaces `circuits` and `labels`, which we
 * compare by reference.
 */
function isSameRival(before: WorkerRecord | undefined, after: WorkerRecord | undefined): boolean {
  if (before === undefined || after === undefined) return before === after;
  return (
    before.state === after.state &&
    before.draining === after.draining &&
    isWorking(before) === isWorking(after) &&
    before.recovered_at === after.recovered_at &&
    (before.failures === undefined) === (after.failures === undefined) &&
    before.circuits === after.circuits &&
    before.labels === after.labels
  );
}
