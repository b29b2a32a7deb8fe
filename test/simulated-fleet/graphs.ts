/**
 * Checks the `graphs` invariant for pipelines: a task runs only after its parents, and a parent's result is
 * protected from deletion for exactly as long as a child needs it.
 */
import { createStateMachine, hasEnded, type TaskRecord } from "../../src/state-machine/index.ts";
import { isLeased } from "../../src/state-machine/task-status.ts";
import { TABLES } from "../state-machine/machine.ts";
import { createMemoryRecords } from "../support/memory-records.ts";
import type { Violation } from "./checks.ts";
import type { Cluster } from "./cluster.ts";

/** The number of rounds between retention checks, which are slow because they copy all records. */
const ROUNDS_PER_TRIAL = 50;
const TRIALS_MAX = 10;

export class GraphChecks {
  readonly #cluster: Cluster;
  readonly #violations: Violation[];
  #rounds = 0;

  constructor(cluster: Cluster, violations: Violation[]) {
    this.#cluster = cluster;
    this.#violations = violations;
  }

  /** Runs the periodic checks. Called once per heartbeat interval. */
  watch(): void {
    const { state, records } = this.#cluster;
    const isSettled = (state.nextAdvance ?? Number.POSITIVE_INFINITY) > state.time;
    const children = [...(records.openTasks() as Iterable<TaskRecord>)].filter(({ after }) => after);
    for (const { task_id, status, after = {} } of children) {
      const parents = Object.values(after).map((id) => state.task(id)?.status);
      const isReady = parents.every((one) => one === "completed");
      if (status !== "blocked" && !isReady)
        this.#violated(`${task_id} ${isLeased(status) ? "runs" : "is queued"} before its parents`);
      if (status === "blocked" && isSettled && (isReady || parents.includes("failed")))
        this.#violated(`${task_id} stays blocked, and its parents are ${parents.join()}`);
    }
    if (children.length === 0 || this.#rounds > ROUNDS_PER_TRIAL * TRIALS_MAX) return;
    if (this.#rounds++ % ROUNDS_PER_TRIAL === 0) this.#tryRetention(children);
  }

  /** Runs the final checks. Call it last, because it deletes the tasks. */
  conclude(): void {
    const { state, records } = this.#cluster;
    for (const [taskId, { failed_parent, attempts }] of records.live("tasks")) {
      if (failed_parent === undefined) continue;
      // The parent may no longer have a failed status, because a late result can complete a failed task. Its
      // attempts still show the earlier outcome.
      const { status, attempts: tried = [] } = state.task(failed_parent) ?? {};
      const hasFailed =
        status === "failed" || status === "expired" || tried.some(({ earlier_outcome }) => earlier_outcome);
      if (!hasFailed || attempts.length > 0) this.#violated(`${taskId} has failed without a cause`);
    }
    if (state.counts.backlog.tasks > 0) return;
    const endedBefore = Number.MAX_SAFE_INTEGER;
    while (state.firstEnded !== undefined)
      this.#cluster.apply({ type: "forget-tasks", ended_before: endedBefore, limit: 500 });
    for (const table of ["tasks", "children"] as const)
      for (const [key] of records.live(table)) this.#violated(`${key} stays in ${table} for ever`);
  }

  /**
   * Checks retention on a copy of the state. Deleting all finished tasks must spare the parents of
   * `children`. Once the children are canceled, deleting again must leave no finished task behind.
   */
  #tryRetention(children: readonly TaskRecord[]): void {
    this.#cluster.state.takeChanges();
    const records = createMemoryRecords();
    for (const table of [...TABLES, "members"] as const)
      for (const [key, record] of this.#cluster.records.live(table)) records.put(table, key, record);
    const copy = createStateMachine({ records });
    let { index } = this.#cluster;
    const apply = (body: object): void => {
      const command = { v: copy.rules, id: `copy ${++index}`, ...body };
      copy.apply(command as Parameters<typeof copy.apply>[0], { index, term: 1, time: copy.time });
    };
    const forget = (): void => {
      while (copy.firstEnded !== undefined)
        apply({ type: "forget-tasks", ended_before: Number.MAX_SAFE_INTEGER, limit: 500 });
    };
    forget();
    for (const { task_id, after = {} } of children)
      for (const id of Object.values(after))
        if (copy.task(id) === undefined) this.#violated(`${id} is deleted, although ${task_id} needs it`);
    for (const { task_id } of children) apply({ type: "cancel-task", task_id });
    forget();
    for (const [taskId, { status }] of records.live("tasks"))
      if (hasEnded(status)) this.#violated(`${taskId} is kept, although no child needs it`);
  }

  #violated(text: string): void {
    this.#violations.push({ invariant: "graphs", text });
  }
}
