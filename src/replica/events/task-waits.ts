/** Reads that wait until a task has ended. */

import type { Declined, Read } from "../../protocol/rpc.ts";
import { hasEnded, type StateMachine } from "../../state-machine/index.ts";
import { maySee } from "../../state-machine/owners.ts";
import type { LeadershipState } from "../consensus/leadership.ts";
import { type ClientSlots, noFreeSlot, type WaitEnd } from "./client-slots.ts";

export class TaskWaits {
  readonly #slots: ClientSlots;
  readonly #stateMachine: () => StateMachine;
  readonly #waiting = new Map<string, Set<() => void>>();
  /** The state that reports ended tasks: it may be rebuilt, or replaced by a snapshot. */
  #watched: StateMachine | undefined;

  constructor(slots: ClientSlots, stateMachine: () => StateMachine) {
    this.#slots = slots;
    this.#stateMachine = stateMachine;
  }

  wait(task_id: string, owner: string | undefined, wait_ms: number): Promise<WaitEnd> {
    this.#watch();
    return this.#slots.wait(owner, wait_ms, (wake) => {
      const waiting = this.#waiting.get(task_id) ?? new Set();
      this.#waiting.set(task_id, waiting);
      waiting.add(wake);
      return () => {
        waiting.delete(wake);
        if (waiting.size === 0 && this.#waiting.get(task_id) === waiting) this.#waiting.delete(task_id);
      };
    });
  }

  /** Entries have been applied. */
  applied(): void {
    if (this.#waiting.size > 0) this.#watch();
  }

  /** Each read checks whether it should go on waiting. */
  wakeAll(): void {
    for (const task_id of this.#waiting.keys()) this.#wake(task_id);
  }

  #watch(): void {
    const stateMachine = this.#stateMachine();
    if (stateMachine === this.#watched) return;
    this.#watched = stateMachine;
    stateMachine.watchTasks((task_id) => this.#wake(task_id));
    this.wakeAll();
  }

  #wake(task_id: string): void {
    for (const wake of this.#waiting.get(task_id) ?? []) wake();
  }
}

/** The parts of a replica that a wait depends on. They change while it lasts. */
interface Replica {
  readonly closed: boolean;
  readonly leadership: LeadershipState;
  readonly stateMachine: StateMachine;
  readonly taskWaits: TaskWaits;
}

/** Waits until the task has ended, or the time is over. Returns why the read cannot wait here any longer. */
export async function untilTaskEnded(
  replica: Replica,
  { query, consistency, wait_ms = 0 }: Read,
): Promise<Declined | undefined> {
  if (query.type !== "task") return undefined;
  const until = Date.now() + wait_ms;
  for (let left_ms = wait_ms; left_ms > 0; left_ms = until - Date.now()) {
    if (replica.closed) return { type: "stopped" };
    // A replica without a leader would not learn that the task has ended: the router asks another one.
    if (consistency !== "stale" && replica.leadership.leader === undefined)
      return replica.leadership.notLeader();
    const task = replica.stateMachine.task(query.task_id);
    // Waiting for another owner's task would reveal that it exists.
    if (task === undefined || !maySee(task, query.by) || hasEnded(task.status)) return undefined;
    const end = await replica.taskWaits.wait(query.task_id, query.by?.owner, left_ms);
    if (end === "no-slot") return noFreeSlot;
    if (end === "timeout") return undefined;
  }
  return undefined;
}
