/**
 * The in-memory task indexes: the queue, deadlines, leases by worker, content hashes and counts by status.
 * They must be notified of every change to a task.
 */

import { type Avoiding, isFullRecord, type OpenTask } from "../record-store.ts";
import type { AttemptRecord, EndedEntry, Instant, MetaRecord, TaskRecord, TaskStatus } from "../records.ts";
import { avoidingOf } from "../scheduling/avoidance.ts";
import { Deadlines } from "../scheduling/deadlines.ts";
import { Prefetched } from "../scheduling/prefetched.ts";
import { Tally } from "../scheduling/tally.ts";
import { WaitingQueue } from "../scheduling/task-queue.ts";
import { hasEnded, isQueued } from "../task-status.ts";
import type { Backlog } from "../views.ts";
import { DuplicateIndex } from "./duplicate-index.ts";
import { statementBytes } from "./statement-bytes.ts";
import { currentAttempt, provingSince } from "./task-lifecycle.ts";
import type { WorkerCapacity } from "./worker-capacity.ts";

export class TaskIndex {
  readonly queue: WaitingQueue;
  /** Leases, ordered by when they exceed `max_runtime_ms`. */
  readonly deadlines = new Deadlines();
  /** Imported leases that no heartbeat has listed yet, ordered by import time. */
  readonly imported = new Deadlines();
  readonly prefetched = new Prefetched();
  /** Waiting tasks, ordered by when their delay or the next timer in `failing` elapses. */
  readonly scheduled = new Deadlines();
  /** Open tasks by their deadline. */
  readonly expiries = new Deadlines();
  readonly by_status: Record<TaskStatus, number>;
  /** The number of leased tasks per circuit. */
  readonly leased = new Tally();
  leased_statement_bytes = 0;
  readonly contents = new DuplicateIndex();
  /**
   * An upper bound on the input size of any open task. It differs between replicas, so commands must not
   * depend on it.
   */
  input_bytes_max = 0;
  readonly #capacity: WorkerCapacity;
  /** Called when an open task ends. */
  readonly #ended: (entry: EndedEntry) => void;
  readonly #limitOf: (task: TaskRecord) => number | undefined;
  #backlog: Backlog = { tasks: 0, bytes: 0 };

  constructor(options: {
    readonly rules: number;
    readonly capacity: WorkerCapacity;
    /** The stored state. Its counts exclude open tasks, which are counted as they are added. */
    readonly stored: Pick<MetaRecord, "tasks_ended" | "paused" | "turns">;
    readonly ended: (entry: EndedEntry) => void;
    readonly limitOf: (task: TaskRecord) => number | undefined;
  }) {
    this.queue = new WaitingQueue(options.rules, options.capacity, options.stored);
    this.#limitOf = options.limitOf;
    this.#capacity = options.capacity;
    this.#ended = options.ended;
    this.by_status = {
      blocked: 0,
      scheduled: 0,
      pending: 0,
      assigned: 0,
      in_progress: 0,
      ...options.stored.tasks_ended,
    };
  }

  /** Number of open tasks and the size of their inputs. */
  get backlog(): Backlog {
    return this.#backlog;
  }

  /** Updates all indexes. Must be called for every new or changed task. */
  changed(before: TaskRecord | undefined, after: OpenTask, now: Instant): void {
    if (before !== undefined) this.by_status[before.status]--;
    this.by_status[after.status]++;
    this.#count(before, after, now);
    this.input_bytes_max =
      this.#backlog.tasks === 0 ? 0 : Math.max(this.input_bytes_max, after.input_bytes ?? 0);
    const avoiding = isQueued(after.status) ? avoidingOf(after) : undefined;
    this.#schedule(before, after, avoiding, now);
    this.#queue(before, after, avoiding, now);
    this.#lease(before, after);
  }

  #count(before: TaskRecord | undefined, after: OpenTask, now: Instant): void {
    const wasOpen = before !== undefined && !hasEnded(before.status);
    // We don't require `wasOpen` here, because a late result can move a task from `failed` to `completed`.
    if (before !== undefined && before.status !== after.status && hasEnded(after.status)) {
      const at = isFullRecord(after) ? after.completed_at : undefined;
      this.#ended({ task_id: after.task_id, at: at ?? now, status: after.status });
    }
    const change = Number(!hasEnded(after.status)) - Number(wasOpen);
    const grown = wasOpen && change === 0 ? (after.input_bytes ?? 0) - (before.input_bytes ?? 0) : 0;
    if (grown !== 0) this.#backlog = { ...this.#backlog, bytes: this.#backlog.bytes + grown };
    if (change === 0) return;
    if (change > 0) this.contents.add(after.content_hash, after.task_id);
    else this.contents.release(after.content_hash, after.task_id);
    const { tasks, bytes } = this.#backlog;
    this.#backlog = { tasks: tasks + change, bytes: bytes + change * (after.input_bytes ?? 0) };
  }

  #schedule(
    before: TaskRecord | undefined,
    after: OpenTask,
    avoiding: Avoiding | undefined,
    now: Instant,
  ): void {
    const stepAt = after.status === "scheduled" ? (after.not_before ?? now) : avoiding?.step_at;
    if (stepAt !== undefined) this.scheduled.add(after.task_id, stepAt);
    else if (before !== undefined) this.scheduled.remove(after.task_id);
    if (after.deadline !== undefined && !hasEnded(after.status))
      this.expiries.add(after.task_id, after.deadline);
    else if (before?.deadline !== undefined) this.expiries.remove(after.task_id);
  }

  #queue(
    before: TaskRecord | undefined,
    after: OpenTask,
    avoiding: Avoiding | undefined,
    now: Instant,
  ): void {
    if (before !== undefined && isQueued(before.status)) this.queue.remove(after.task_id);
    if (isQueued(after.status)) this.queue.add(after, avoiding, now);
  }

  #lease(before: TaskRecord | undefined, after: OpenTask): void {
    const previous = before && currentAttempt(before);
    const current = isFullRecord(after) ? currentAttempt(after) : undefined;
    if (before && previous) this.leased_statement_bytes -= statementBytes(before);
    if (isFullRecord(after) && current) this.leased_statement_bytes += statementBytes(after);
    this.leased.add(after.circuit, Number(current !== undefined) - Number(previous !== undefined));
    if (previous?.lease_id !== current?.lease_id) this.#replaceLease(previous, current);
    if (before && previous?.phase === "waiting") this.prefetched.remove(before);
    if (current === undefined || !isFullRecord(after)) return;
    const { worker_id, lease_id, phase, imported_at } = current;
    if (after.status === "in_progress")
      this.#capacity.startLease(worker_id, lease_id, phase === "delivering");
    if (phase === "waiting") this.prefetched.add(after, current.granted_at);
    if (imported_at === undefined) this.imported.remove(lease_id);
    else this.imported.add(lease_id, imported_at);
    this.setTimeLimit(after, current);
  }

  /**
   * Sets when the attempt times out. It must also be called when the limit of the task's circuit has changed.
   */
  setTimeLimit(task: TaskRecord, attempt: AttemptRecord): void {
    const since = provingSince(attempt);
    const limitMs = this.#limitOf(task);
    if (since === undefined || limitMs === undefined) this.deadlines.remove(attempt.lease_id);
    else this.deadlines.add(attempt.lease_id, since + limitMs + (attempt.load_allowance_ms ?? 0));
  }

  #replaceLease(previous: AttemptRecord | undefined, current: AttemptRecord | undefined): void {
    if (previous !== undefined) {
      this.#capacity.removeLease(previous.worker_id, previous.lease_id);
      this.deadlines.remove(previous.lease_id);
      this.imported.remove(previous.lease_id);
    }
    if (current !== undefined) this.#capacity.addLease(current.worker_id, current.lease_id);
  }
}
