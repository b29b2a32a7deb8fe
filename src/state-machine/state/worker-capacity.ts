/** Leases and free slots by worker, derived from the records. Only lookups for tasks with needs look at every worker. */

import type { Instant, WorkerRecord, WorkerState } from "../records.ts";
import { meets } from "../scheduling/needs.ts";
import { Tally } from "../scheduling/tally.ts";

interface WorkerUsage {
  worker: WorkerRecord | undefined;
  readonly leases: Set<string>;
  /** Leases that no heartbeat has listed yet. */
  readonly unstarted: Set<string>;
  /** Circuits for which this worker is listed as available. */
  offered: readonly string[];
  /** Circuits of which this worker can take a task as soon as one of its leases ends. */
  busy: readonly string[];
  /** Circuits for which this worker takes tasks when it has a free slot. */
  served: readonly string[];
  slots: number;
}

const NONE: ReadonlySet<string> = new Set();
const NO_CIRCUITS: readonly string[] = [];

export class WorkerCapacity {
  /** Called whenever the record or the leases of a worker change. */
  onWorkerChanged: ((worker_id: string) => void) | undefined;
  readonly #usage_by_worker = new Map<string, WorkerUsage>();
  readonly #available = new Map<string, Set<string>>();
  /** By circuit: the workers that are neither dead nor draining, and their slots. */
  readonly provers = new Tally();
  readonly slots_by_circuit = new Tally();
  /** By circuit: the workers that would be available if they had a free slot. */
  readonly #busy = new Tally();
  /** Workers that failed too many tasks in a row, with the end of their pause. */
  readonly #failing = new Map<string, Instant>();
  readonly #by_state: Record<WorkerState, number> = { active: 0, suspect: 0, dead: 0 };
  #slots = 0;
  #leases = 0;

  setWorker(worker_id: string, worker: WorkerRecord | undefined): void {
    const usage = this.#usageOf(worker_id);
    if (usage.worker !== undefined) this.#by_state[usage.worker.state]--;
    if (worker !== undefined) this.#by_state[worker.state]++;
    usage.worker = worker;
    this.#refresh(worker_id, usage);
  }

  addLease(worker_id: string, lease_id: string): void {
    const usage = this.#usageOf(worker_id);
    usage.leases.add(lease_id);
    usage.unstarted.add(lease_id);
    this.#leases++;
    this.#refresh(worker_id, usage);
  }

  startLease(worker_id: string, lease_id: string): void {
    this.#usageOf(worker_id).unstarted.delete(lease_id);
  }

  removeLease(worker_id: string, lease_id: string): void {
    const usage = this.#usageOf(worker_id);
    if (usage.leases.delete(lease_id)) this.#leases--;
    usage.unstarted.delete(lease_id);
    this.#refresh(worker_id, usage);
  }

  leases(worker_id: string): ReadonlySet<string> {
    return this.#usage_by_worker.get(worker_id)?.leases ?? NONE;
  }

  /** Leases that no heartbeat has listed yet. The worker may not have received them. */
  unstarted(worker_id: string): ReadonlySet<string> {
    return this.#usage_by_worker.get(worker_id)?.unstarted ?? NONE;
  }

  /** Number of slots without a lease. A worker that registered again with fewer slots has 0, not a negative number. */
  free(worker: WorkerRecord): number {
    return Math.max(0, worker.max_concurrent_tasks - this.leases(worker.worker_id).size);
  }

  /** Active workers with a free slot for this circuit that meet the needs and are not draining or failing. */
  *available(circuit: string, needs: string): Iterable<string> {
    for (const worker_id of this.#available.get(circuit) ?? NONE) {
      const worker = this.#usage_by_worker.get(worker_id)?.worker;
      if (worker !== undefined && meets(worker, needs)) yield worker_id;
    }
  }

  /** Whether another worker than these would be available for this circuit if it had a free slot. */
  hasBusy(circuit: string, except: ReadonlySet<string>, needs: string): boolean {
    if (needs !== "") {
      for (const [worker_id, { worker, busy }] of this.#usage_by_worker)
        if (worker && busy.includes(circuit) && !except.has(worker_id) && meets(worker, needs)) return true;
      return false;
    }
    let busy = this.#busy.get(circuit);
    for (const worker_id of except) if (this.#usage_by_worker.get(worker_id)?.busy.includes(circuit)) busy--;
    return busy > 0;
  }

  /** Whether another worker than these takes tasks of this circuit, now or later. */
  hasProver(circuit: string, except: ReadonlySet<string>, needs: string): boolean {
    for (const [worker_id, { worker, served }] of this.#usage_by_worker)
      if (worker && served.includes(circuit) && !except.has(worker_id) && meets(worker, needs)) return true;
    return false;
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

  get workers(): {
    readonly total: number;
    readonly active: number;
    readonly suspect: number;
    readonly dead: number;
  } {
    const { active, suspect, dead } = this.#by_state;
    return { total: active + suspect + dead, active, suspect, dead };
  }

  get slots(): { readonly total: number; readonly used: number; readonly available: number } {
    return { total: this.#slots, used: this.#leases, available: this.#slots - this.#leases };
  }

  #usageOf(worker_id: string): WorkerUsage {
    let usage = this.#usage_by_worker.get(worker_id);
    if (usage === undefined) {
      usage = {
        worker: undefined,
        leases: new Set(),
        unstarted: new Set(),
        offered: NO_CIRCUITS,
        busy: NO_CIRCUITS,
        served: NO_CIRCUITS,
        slots: 0,
      };
      this.#usage_by_worker.set(worker_id, usage);
    }
    return usage;
  }

  #refresh(worker_id: string, usage: WorkerUsage): void {
    const { worker, leases } = usage;
    const held = leases.size;
    const takes_more = worker !== undefined && worker.state !== "dead" && !worker.draining;
    const slots = takes_more ? Math.max(worker.max_concurrent_tasks, held) : held;
    this.#serve(usage, takes_more ? worker.circuits : NO_CIRCUITS, slots);
    this.#slots += slots - usage.slots;
    usage.slots = slots;

    // Retries are not reserved for a worker that fails all its tasks.
    const fails = worker?.paused_until !== undefined;
    if (fails && takes_more) this.#failing.set(worker_id, worker.paused_until);
    else this.#failing.delete(worker_id);
    const works = takes_more && !fails && worker.state === "active" && worker.max_concurrent_tasks > 0;
    const open = works && held < worker.max_concurrent_tasks;
    const busy = works && !open ? worker.circuits : NO_CIRCUITS;
    if (busy !== usage.busy) {
      for (const circuit of usage.busy) this.#busy.add(circuit, -1);
      for (const circuit of busy) this.#busy.add(circuit, 1);
      usage.busy = busy;
    }
    const offered = open ? worker.circuits : NO_CIRCUITS;
    if (offered !== usage.offered && (offered.length > 0 || usage.offered.length > 0)) {
      for (const circuit of usage.offered) this.#available.get(circuit)?.delete(worker_id);
      for (const circuit of offered) {
        const set = this.#available.get(circuit);
        if (set === undefined) this.#available.set(circuit, new Set([worker_id]));
        else set.add(worker_id);
      }
      usage.offered = offered;
    }
    if (worker === undefined && held === 0) this.#usage_by_worker.delete(worker_id);
    this.onWorkerChanged?.(worker_id);
  }

  #serve(usage: WorkerUsage, circuits: readonly string[], slots: number): void {
    if (circuits === usage.served && slots === usage.slots) return;
    for (const circuit of usage.served) {
      this.provers.add(circuit, -1);
      this.slots_by_circuit.add(circuit, -usage.slots);
    }
    for (const circuit of circuits) {
      this.provers.add(circuit, 1);
      this.slots_by_circuit.add(circuit, slots);
    }
    usage.served = circuits;
  }
}
