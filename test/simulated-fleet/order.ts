/**
 * Checks the `order` invariant: a task never gets a slot while a more urgent task of the same circuit is
 * waiting, whether queued or prefetched. This doesn't apply if the urgent task has failed twice, or has
 * failed on this machine.
 */
import type { KeyLoadCosts, TaskRecord } from "../../src/state-machine/index.ts";
import type { Cluster } from "./cluster.ts";
import type { Machine } from "./machine.ts";

// The manual promises these values. We hardcode them instead of importing them, so that the checks also catch
// a change in the implementation.
const PRIORITY_MS = 60_000;
const MOVES_MAX = 2;

const rank = ({ created_at, priority }: TaskRecord): number => created_at - priority * PRIORITY_MS;

export function movesOf({ attempts }: TaskRecord): number {
  return attempts.filter(({ outcome, phase }) => outcome === "released" && phase === "waiting").length;
}

const mayMove = (task: TaskRecord): boolean => movesOf(task) < MOVES_MAX;

/**
 * The task that the cluster chose for a free slot, either by granting a lease or by allowing a prefetched
 * task to start.
 */
export interface Choice {
  readonly task_id: string;
  readonly by: "grant" | "consent";
  /** The key load times that the worker reported. */
  readonly change_ms: KeyLoadCosts | undefined;
  /** The earliest time at which the pool could have sent its request. */
  readonly asked_at: number;
}

/** Returns the ID of a more urgent task that should have gotten the slot, if there is one. */
export function findSkippedTask(
  { state, records }: Cluster,
  machine: Machine,
  choice: Choice,
  now: number,
): string | undefined {
  const own = state.task(choice.task_id);
  if (own === undefined) return undefined;
  // Skip the check if this worker would have to load the circuit's key. The scheduler may then reserve the
  // circuit's last few tasks for workers that already have the key loaded.
  if ((choice.change_ms?.[own.circuit] ?? 0) > 0) return undefined;
  if (state.rules < 13 && choice.by === "consent" && !mayMove(own)) return undefined;
  for (const open of records.openTasks()) {
    if (open.circuit !== own.circuit || open.priority <= own.priority) continue;
    const other = state.task(open.task_id);
    if (other === undefined || rank(other) >= rank(own)) continue;
    const { failures = 0, workers = [] } = other.failing ?? {};
    if (failures >= 2 || workers.some(({ worker_id }) => worker_id === machine.worker_id)) continue;
    const { task_id, status, attempts, not_before = 0, deadline = Number.POSITIVE_INFINITY } = other;
    if (status === "pending" && not_before <= now && deadline > now) return task_id;
    const last = attempts.at(-1);
    if (last?.phase !== "waiting" || last.outcome !== undefined) continue;
    if (last.worker_id !== machine.worker_id) {
      if (mayMove(other)) return task_id;
      // Another worker has the lease. This pool may still list the task until it learns of the move, but it
      // can't start the task.
      continue;
    }
    const held = machine.attempts.find((attempt) => attempt.task_id === task_id);
    const wasReady = held?.state === "ready" && held.since < choice.asked_at;
    // Ignore a task whose priority was raised after submission, because a pool doesn't reorder tasks that it
    // has already received.
    if (choice.by === "consent" && wasReady && held.plan.priority === other.priority) return task_id;
  }
  return undefined;
}
