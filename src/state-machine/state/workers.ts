/** The worker table, which is held entirely in memory. */
import type { Owned } from "../owners.ts";
import type { MetaRecord, WorkerRecord } from "../records.ts";
import type { ChangedRecords } from "./change-tracker.ts";
import { type SystemEvent, workerEvents, workerRemoved } from "./system-events.ts";
import type { WorkerCapacity } from "./worker-capacity.ts";

export class Workers {
  /** Registrations since this object was built. */
  registrations = 0;
  readonly #workers = new Map<string, WorkerRecord>();
  readonly #records: ChangedRecords;
  readonly #capacity: WorkerCapacity;
  readonly #emit: (event: SystemEvent, worker: Owned) => void;
  #grantedBefore: number;

  constructor(
    live: Iterable<readonly [worker_id: string, worker: WorkerRecord]>,
    options: {
      readonly stored: Pick<MetaRecord, "tasks_assigned" | "tasks_assigned_before">;
      readonly records: ChangedRecords;
      readonly capacity: WorkerCapacity;
      readonly emit: (event: SystemEvent, worker: Owned) => void;
    },
  ) {
    this.#records = options.records;
    this.#capacity = options.capacity;
    this.#emit = options.emit;
    const { tasks_assigned = {}, tasks_assigned_before } = options.stored;
    this.#grantedBefore = tasks_assigned_before;
    for (const [workerId, worker] of live) {
      this.#workers.set(workerId, worker);
      this.#capacity.setWorker(workerId, worker);
    }
    for (const [workerId, leasesGranted] of Object.entries(tasks_assigned)) {
      const worker = this.get(workerId);
      if (worker !== undefined) this.#set({ ...worker, leases_granted: leasesGranted });
    }
  }

  get(workerId: string): WorkerRecord | undefined {
    return this.#workers.get(workerId);
  }

  /** Returns the workers in any order. */
  all(): Iterable<WorkerRecord> {
    return this.#workers.values();
  }

  /** Returns all workers, sorted by ID. */
  sorted(): readonly WorkerRecord[] {
    return Array.from(this.#workers.values()).sort((a, b) => (a.worker_id < b.worker_id ? -1 : 1));
  }

  put(worker: WorkerRecord): void {
    for (const event of workerEvents(this.get(worker.worker_id), worker)) this.#emit(event, worker);
    this.#set(worker);
  }

  /** Updates a worker without emitting an event. */
  putSilently(worker: WorkerRecord): void {
    this.#set(worker);
  }

  /**
   * Imports a worker without emitting an event. It counts as a registration, so that the leader starts
   * expecting its heartbeats.
   */
  restore(worker: WorkerRecord): void {
    this.registrations++;
    this.#set(worker);
  }

  delete(workerId: string): void {
    const worker = this.get(workerId);
    if (worker === undefined) return;
    this.#emit(workerRemoved(workerId), worker);
    this.#grantedBefore += worker.leases_granted ?? 0;
    this.#records.delete("workers", workerId);
    this.#workers.delete(workerId);
    this.#capacity.setWorker(workerId, undefined);
  }

  countGranted(worker: WorkerRecord, leases: number): void {
    this.#set({ ...worker, leases_granted: (worker.leases_granted ?? 0) + leases });
  }

  /**
   * Adjusts a worker's count of completed or failed leases.
   *
   * @param delta The amount to add. Negative to undo the count for a lease whose outcome has changed.
   */
  countEnded(workerId: string, as: "leases_completed" | "leases_failed", delta = 1): void {
    const worker = this.get(workerId);
    if (worker !== undefined) this.#set({ ...worker, [as]: Math.max(0, (worker[as] ?? 0) + delta) });
  }

  /** Leases granted, by worker. */
  get granted(): Readonly<Record<string, number>> {
    const granted = Array.from(
      this.#workers,
      ([workerId, { leases_granted = 0 }]) => [workerId, leases_granted] as const,
    );
    return Object.fromEntries(granted.filter(([, leases]) => leases > 0));
  }

  /** Leases granted to workers that were deleted. */
  get granted_before(): number {
    return this.#grantedBefore;
  }

  #set(worker: WorkerRecord): void {
    this.#records.put("workers", worker.worker_id, worker);
    this.#workers.set(worker.worker_id, worker);
    this.#capacity.setWorker(worker.worker_id, worker);
  }
}
