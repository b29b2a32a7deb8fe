/** Reads that wait until a task has ended, or one of several. */

import type { Declined, Query, QueryAnswers, Read } from "../../protocol/rpc.ts";
import { hasEnded, type StateMachine } from "../../state-machine/index.ts";
import { maySee } from "../../state-machine/owners.ts";
import type { LeadershipState } from "../consensus/leadership.ts";
import { type ClientSlots, noFreeSlot, type WaitEnd } from "./client-slots.ts";

/** The ids of all waiting reads are in memory, here and in their routers: together about 250 bytes each. */
export const WATCHED_IDS_MAX = 40_000;
/** When too many ids are watched, a read returns after this time, and its client asks again. */
const WAIT_AT_CAPACITY_MS = 1_000;

interface Waiting {
  readonly task_ids: ReadonlySet<string>;
  readonly wake: () => void;
}

export class TaskWaits {
  readonly #slots: ClientSlots;
  readonly #stateMachine: () => StateMachine;
  readonly #waiting = new Set<Waiting>();
  #ids = 0;
  /** The state that reports ended tasks: it may be rebuilt, or replaced by a snapshot. */
  #watched: StateMachine | undefined;

  constructor(slots: ClientSlots, stateMachine: () => StateMachine) {
    this.#slots = slots;
    this.#stateMachine = stateMachine;
  }

  wait(task_ids: readonly string[], owner: string | undefined, wait_ms: number): Promise<WaitEnd> {
    this.#watch();
    if (task_ids.length > 1 && this.#ids + task_ids.length > WATCHED_IDS_MAX)
      return this.#slots.wait(owner, Math.min(wait_ms, WAIT_AT_CAPACITY_MS), () => () => {});
    return this.#slots.wait(owner, wait_ms, (wake) => {
      const waiting = { task_ids: new Set(task_ids), wake };
      this.#waiting.add(waiting);
      this.#ids += task_ids.length;
      return () => {
        this.#waiting.delete(waiting);
        this.#ids -= task_ids.length;
      };
    });
  }

  /** Entries have been applied. */
  applied(): void {
    if (this.#waiting.size > 0) this.#watch();
  }

  /** Each read checks whether it should go on waiting. */
  wakeAll(): void {
    for (const { wake } of this.#waiting) wake();
  }

  #watch(): void {
    const stateMachine = this.#stateMachine();
    if (stateMachine === this.#watched) return;
    this.#watched = stateMachine;
    stateMachine.watchTasks((task_id) => {
      for (const { task_ids, wake } of this.#waiting) if (task_ids.has(task_id)) wake();
    });
    this.wakeAll();
  }
}

/** The parts of a replica that a wait depends on. They change while it lasts. */
interface Replica {
  readonly closed: boolean;
  readonly leadership: LeadershipState;
  readonly stateMachine: StateMachine;
  readonly taskWaits: TaskWaits;
}

/** The ids that the query waits for; undefined if it has its answer. Waiting for another owner's task would reveal that it exists. */
function awaitedIds(stateMachine: StateMachine, query: Query): readonly string[] | undefined {
  if (query.type === "task") {
    const task = stateMachine.task(query.task_id);
    return task && maySee(task, query.by) && !hasEnded(task.status) ? [query.task_id] : undefined;
  }
  if (query.type !== "ended-tasks") return undefined;
  const { more } = stateMachine.query({ ...query, limit: 0 }) as QueryAnswers["ended-tasks"];
  return more ? undefined : query.task_ids;
}

/** Waits until a task has ended, or the time is over. Returns why the read cannot wait here any longer. */
export async function untilTaskEnded(
  replica: Replica,
  { query, consistency, wait_ms = 0 }: Read,
): Promise<Declined | undefined> {
  const until = Date.now() + wait_ms;
  for (let left_ms = wait_ms; left_ms > 0; left_ms = until - Date.now()) {
    if (replica.closed) return { type: "stopped" };
    // A replica without a leader would not learn that the task has ended: the router asks another one.
    if (consistency !== "stale" && replica.leadership.leader === undefined)
      return replica.leadership.notLeader();
    const task_ids = awaitedIds(replica.stateMachine, query);
    if (task_ids === undefined) return undefined;
    const end = await replica.taskWaits.wait(task_ids, query.by?.owner, left_ms);
    if (end === "no-slot") return noFreeSlot;
    if (end === "timeout") return undefined;
  }
  return undefined;
}
