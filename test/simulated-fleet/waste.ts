/**
 * Checks the `waste` invariant. A prefetch is wasted when the cluster takes the task back from its pool while
 * filling a free slot.
 *
 * Each task may waste two prefetches. After that, each wasted prefetch must be followed by an attempt, either
 * at the task itself or at a more urgent task of the same circuit. If the task has failed twice, an attempt
 * at any task counts.
 */
import type { CommandBody, TaskRecord } from "../../src/state-machine/index.ts";
import type { Cluster } from "./cluster.ts";

// The manual promises this value. We hardcode it instead of importing it, so that the check also catches a
// change in the implementation.
const MOVES_MAX = 2;
const FILLS_SLOTS: readonly CommandBody["type"][] = ["grant-leases", "complete-lease", "start-leases"];

export class WasteChecks {
  readonly #cluster: Cluster;
  readonly #violated: (text: string) => void;
  /** The leases that a pool has reported as waiting for a slot. */
  readonly #prefetched = new Set<string>();
  /** The number of wasted prefetches of each task. */
  #wasted = new Map<string, number>();
  /** The tasks that have wasted more than `MOVES_MAX` prefetches, with no attempt since the latest one. */
  readonly #owing = new Set<string>();

  constructor(cluster: Cluster, violated: (text: string) => void) {
    this.#cluster = cluster;
    this.#violated = violated;
  }

  /**
   * Updates the set of prefetched leases after a command, and records any prefetches that the command wasted.
   */
  applied(command: CommandBody): void {
    const { state } = this.#cluster;
    for (const leaseId of this.#prefetched) {
      const lease = state.lease(leaseId);
      if (lease?.current && lease.attempt.phase === "waiting") continue;
      this.#prefetched.delete(leaseId);
      if (lease?.attempt.outcome === "released" && FILLS_SLOTS.includes(command.type))
        this.#waste(lease.task);
    }
    if (command.type !== "start-leases") return;
    for (const { lease_id, phase } of command.reports ?? [])
      if (phase === "waiting" && state.lease(lease_id)?.current) this.#prefetched.add(lease_id);
  }

  /** Snapshots the waste counts, and returns a function that restores them. */
  backUp(): () => void {
    const known = new Map(this.#wasted);
    return () => {
      this.#wasted = known;
      this.#owing.clear();
    };
  }

  #waste({ task_id }: TaskRecord): void {
    const wasted = (this.#wasted.get(task_id) ?? 0) + 1;
    this.#wasted.set(task_id, wasted);
    if (this.#owing.has(task_id))
      this.#violated(`${task_id} has wasted ${wasted} prefetches, the last two without a try between them`);
    if (wasted > MOVES_MAX) this.#owing.add(task_id);
  }

  /** Records that a machine has started proving this task, or has failed to download its input. */
  tried(taskId: string): void {
    const { state } = this.#cluster;
    const tried = state.task(taskId);
    for (const owingId of this.#owing) {
      const owing = state.task(owingId);
      const isMoreUrgent =
        tried?.circuit === owing?.circuit && (tried?.priority ?? 0) > (owing?.priority ?? 0);
      if (owingId === taskId || isMoreUrgent || (owing?.failing?.failures ?? 0) >= 2)
        this.#owing.delete(owingId);
    }
  }
}
