/** Implements long polls that wait for a task, or any of several tasks, to finish. */

import type { Declined, Query, QueryResults, Read } from "../../protocol/rpc.ts";
import { hasEnded, type StateMachine } from "../../state-machine/index.ts";
import { maySee } from "../../state-machine/owners.ts";
import type { LeadershipState } from "../consensus/leadership.ts";
import { type ClientSlots, noFreeSlot, type WaitResult } from "./client-slots.ts";

/**
 * The maximum number of task IDs that all long polls can watch. Each uses about 250 bytes of memory across
 * the replica and the router.
 */
export const WATCHED_IDS_MAX = 40_000;
/**
 * Once `WATCHED_IDS_MAX` is reached, a wait for several tasks just returns after this delay, so the client
 * falls back to polling.
 */
const WAIT_AT_CAPACITY_MS = 1_000;

interface Waiter {
  readonly task_ids: ReadonlySet<string>;
  readonly wake: () => void;
}

export class TaskWaits {
  readonly #slots: ClientSlots;
  readonly #stateMachine: () => StateMachine;
  readonly #waiting = new Set<Waiter>();
  #ids = 0;
  /**
   * The state machine that we are subscribed to. We must resubscribe if it is rebuilt or replaced by a
   * snapshot.
   */
  #watched: StateMachine | undefined;

  constructor(slots: ClientSlots, stateMachine: () => StateMachine) {
    this.#slots = slots;
    this.#stateMachine = stateMachine;
  }

  wait(taskIds: readonly string[], owner: string | undefined, waitMs: number): Promise<WaitResult> {
    this.#watch();
    if (taskIds.length > 1 && this.#ids + taskIds.length > WATCHED_IDS_MAX)
      return this.#slots.wait(owner, Math.min(waitMs, WAIT_AT_CAPACITY_MS), () => () => {});
    return this.#slots.wait(owner, waitMs, (wake) => {
      const waiting = { task_ids: new Set(taskIds), wake };
      this.#waiting.add(waiting);
      this.#ids += taskIds.length;
      return () => {
        this.#waiting.delete(waiting);
        this.#ids -= taskIds.length;
      };
    });
  }

  /** Resubscribes if the state machine has been replaced. Call it after applying entries. */
  applied(): void {
    if (this.#waiting.size > 0) this.#watch();
  }

  /** Wakes every waiting read, so that it rechecks whether to keep waiting. */
  wakeAll(): void {
    for (const { wake } of this.#waiting) wake();
  }

  #watch(): void {
    const stateMachine = this.#stateMachine();
    if (stateMachine === this.#watched) return;
    this.#watched = stateMachine;
    stateMachine.watchTasks((taskId) => {
      for (const { task_ids, wake } of this.#waiting) if (task_ids.has(taskId)) wake();
    });
    this.wakeAll();
  }
}

/** The replica state that a wait depends on. These values can change during the wait. */
interface Replica {
  readonly closed: boolean;
  readonly leadership: LeadershipState;
  readonly stateMachine: StateMachine;
  readonly taskWaits: TaskWaits;
}

/**
 * Returns the task IDs to wait for, or undefined if the query can return now. We never wait for another
 * owner's task, because that would reveal that it exists.
 */
function awaitedIds(stateMachine: StateMachine, query: Query): readonly string[] | undefined {
  if (query.type === "task") {
    const task = stateMachine.task(query.task_id);
    return task && maySee(task, query.by) && !hasEnded(task.status) ? [query.task_id] : undefined;
  }
  if (query.type !== "ended-tasks") return undefined;
  const { more } = stateMachine.query({ ...query, limit: 0 }) as QueryResults["ended-tasks"];
  return more ? undefined : query.task_ids;
}

/**
 * Waits until a queried task finishes or `wait_ms` elapses. Returns `Declined` if this replica can't continue
 * the wait.
 */
export async function waitForTaskToFinish(
  replica: Replica,
  { query, consistency, wait_ms = 0 }: Read,
): Promise<Declined | undefined> {
  const until = Date.now() + wait_ms;
  for (let leftMs = wait_ms; leftMs > 0; leftMs = until - Date.now()) {
    if (replica.closed) return { type: "stopped" };
    // Without a leader, we would never learn that the task has finished, so have the router try another
    // replica.
    if (consistency !== "stale" && replica.leadership.leader === undefined)
      return replica.leadership.notLeader();
    const taskIds = awaitedIds(replica.stateMachine, query);
    if (taskIds === undefined) return undefined;
    const end = await replica.taskWaits.wait(taskIds, query.by?.owner, leftMs);
    if (end === "no-slot") return noFreeSlot;
    if (end === "timeout") return undefined;
  }
  return undefined;
}
