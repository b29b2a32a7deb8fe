/**
 * The invariant `order`: no slot goes to a task while a more urgent one of its circuit has not begun, in the queue or in any pool.
 * An urgent task loses that right when it has failed twice, and on the machine that has failed it.
 */
import type { ChangeCosts, TaskRecord } from "../../src/state-machine/index.ts";
import type { Cluster } from "./cluster.ts";
import type { Machine } from "./machine.ts";

// The manual promises these figures, so they are not taken from the code.
const PRIORITY_MS = 60_000;
const MOVES_MAX = 2;

const rank = ({ created_at, priority }: TaskRecord): number => created_at - priority * PRIORITY_MS;

export function movesOf({ attempts }: TaskRecord): number {
  return attempts.filter(({ outcome, phase }) => outcome === "released" && phase === "waiting").length;
}

const mayMove = (task: TaskRecord): boolean => movesOf(task) < MOVES_MAX;

/** The cluster's choice of a task for a free slot: with a grant, or with its consent to the start of a prefetched task. */
export interface Choice {
  readonly task_id: string;
  readonly by: "grant" | "consent";
  /** What the worker has stated as its costs of loading keys. */
  readonly change_ms: ChangeCosts | undefined;
  /** The pool has sent its request at this time, or later. */
  readonly asked_at: number;
}

/** Returns a task that should have had the slot. */
export function passedOver(
  { state, records }: Cluster,
  machine: Machine,
  choice: Choice,
  now: number,
): string | undefined {
  const own = state.task(choice.task_id);
  if (own === undefined) return undefined;
  // A worker leaves the last tasks of a circuit to those that have its key.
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
      // This pool may still hold the task, until it hears that the task has moved. It cannot start it.
      continue;
    }
    const held = machine.attempts.find((attempt) => attempt.task_id === task_id);
    const was_ready = held?.state === "ready" && held.since < choice.asked_at;
    // A pool keeps the order in which it got its tasks, also if a priority is raised later.
    if (choice.by === "consent" && was_ready && held.plan.priority === other.priority) return task_id;
  }
  return undefined;
}
