/**
 * Chooses a worker's next task within a circuit before state machine version 9. If the worker has failed a
 * task, other workers get the first chance to retry it. From version 7, half of a task's attempts are
 * reserved for them even if they are busy.
 */
import type { Instant, TaskRecord, WorkerRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import type { Waiting } from "../scheduling/task-queue.ts";
import type { State } from "../state/state.ts";
import { isWorking } from "../state/worker-capacity.ts";
import { failedOn } from "./uncounted-failures.ts";

/** After this long, the worker that failed a task can take it again, even if others have free slots. */
const RETRY_ELSEWHERE_MS = 10_000;
/**
 * How long a task is reserved for other workers that are busy. This applies to the second half of its
 * attempts, and after a machine fault.
 */
const WAIT_FOR_BUSY_MS = 3_600_000;
/** The maximum number of records that one grant reads per circuit. */
const READ_MAX = 64;
/** The maximum number of tasks that one grant skips per circuit. */
const SKIPPED_MAX = 1_000;

interface Failures {
  readonly failed: ReadonlySet<string>;
  readonly waiting_since: Instant;
  /** The task is reserved for other workers until this time, even if they are busy. */
  readonly busy_until: Instant;
}

const known = new WeakMap<Waiting, Failures>();

/** Pops the first task that the worker may take, and appends any skipped tasks to `skipped`. */
export function firstByRules8(
  state: State,
  worker: WorkerRecord,
  circuit: string,
  now: Instant,
  skipped: Waiting[],
): Waiting | undefined {
  const most = state.rules >= RULE.awaitsBusyWorkers ? SKIPPED_MAX : READ_MAX;
  let reserved: Waiting | undefined;
  for (let scanned = 0; scanned <= most; scanned++) {
    const entry = state.tasks.queue.pop(circuit, now, worker);
    if (entry === undefined) return undefined;
    const unread = scanned > READ_MAX && entry.tried_by.includes(worker.worker_id);
    if (!unread && (entry.deadline ?? Number.POSITIVE_INFINITY) > now) {
      if (entry.tried_by.length === 0 || !isReservedForOthers(state, worker, entry, now)) return entry;
      reserved ??= entry;
    }
    skipped.push(entry);
  }
  // Too many tasks are reserved for other workers. Give this worker the first of them rather than nothing.
  if (state.rules < RULE.awaitsBusyWorkers || reserved === undefined) return undefined;
  skipped.splice(skipped.indexOf(reserved), 1);
  return reserved;
}

function isReservedForOthers(
  state: State,
  { worker_id }: WorkerRecord,
  entry: Waiting,
  now: Instant,
): boolean {
  const failures = known.get(entry) ?? failuresOf(state.requireTask(entry.task_id));
  known.set(entry, failures);
  const { failed, waiting_since, busy_until } = failures;
  if (!failed.has(worker_id)) return false;
  const { capacity, rules } = state;
  const awaitsBusy = rules >= RULE.awaitsBusyWorkers && now < busy_until;
  const awaitsIdle = now < waiting_since + RETRY_ELSEWHERE_MS;
  for (const other of capacity.serving(entry.circuit, entry.lane.needs)) {
    if (failed.has(other.worker_id) || !isWorking(other)) continue;
    if (capacity.free(other) === 0 ? awaitsBusy : awaitsIdle) return true;
  }
  return false;
}

function failuresOf({ attempts, attempts_spent, max_attempts, not_before, deadline }: TaskRecord): Failures {
  const waitingSince = Math.max(not_before ?? 0, attempts.at(-1)?.ended_at ?? 0);
  const needsAnother = attempts.some(({ cause }) => cause === "machine");
  // A manual retry clears `not_before`, which tells us that the client wants an attempt immediately.
  const waits = not_before !== undefined && (needsAnother || 2 * attempts_spent >= max_attempts);
  // Wait at most halfway to the deadline, so that workers that have failed still have time to retry.
  const left = deadline === undefined ? WAIT_FOR_BUSY_MS : Math.max(0, deadline - waitingSince) / 2;
  return {
    failed: failedOn({ attempts }),
    waiting_since: waitingSince,
    busy_until: waits ? waitingSince + Math.min(WAIT_FOR_BUSY_MS, left) : 0,
  };
}
