/**
 * The invariant `waste`. A prefetch is wasted when the cluster takes the task back to fill a free slot. A task may waste two prefetches.
 * Each further one must lead to a try: of the task itself, of a more urgent one of its circuit, or of any task if it has failed twice.
 */
import type { CommandBody, TaskRecord } from "../../src/state-machine/index.ts";
import type { Cluster } from "./cluster.ts";

// The manual promises this figure, so it is not taken from the code.
const MOVES_MAX = 2;
const FILLS_SLOTS: readonly CommandBody["type"][] = ["grant-leases", "complete-lease", "start-leases"];

export class WasteChecks {
  readonly #cluster: Cluster;
  readonly #violated: (text: string) => void;
  /** The leases that a pool has reported as waiting for a slot. */
  readonly #prefetched = new Set<string>();
  /** The number of wasted prefetches of each task. */
  #wasted = new Map<string, number>();
  /** The tasks whose last wasted prefetch has not led to a try yet. */
  readonly #owing = new Set<string>();

  constructor(cluster: Cluster, violated: (text: string) => void) {
    this.#cluster = cluster;
    this.#violated = violated;
  }

  /** Called after each command. */
  applied(command: CommandBody): void {
    const { state } = this.#cluster;
    for (const lease_id of this.#prefetched) {
      const lease = state.lease(lease_id);
      if (lease?.current && lease.attempt.phase === "waiting") continue;
      this.#prefetched.delete(lease_id);
      if (lease?.attempt.outcome === "released" && FILLS_SLOTS.includes(command.type))
        this.#waste(lease.task);
    }
    if (command.type !== "start-leases") return;
    for (const { lease_id, phase } of command.reports ?? [])
      if (phase === "waiting" && state.lease(lease_id)?.current) this.#prefetched.add(lease_id);
  }

  /** Returns a function that forgets the waste since this call. */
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

  /** A machine has begun a proof of this task, or has failed to download its input. */
  tried(task_id: string): void {
    const { state } = this.#cluster;
    const tried = state.task(task_id);
    for (const owing_id of this.#owing) {
      const owing = state.task(owing_id);
      const is_more_urgent =
        tried?.circuit === owing?.circuit && (tried?.priority ?? 0) > (owing?.priority ?? 0);
      if (owing_id === task_id || is_more_urgent || (owing?.failing?.failures ?? 0) >= 2)
        this.#owing.delete(owing_id);
    }
  }
}
