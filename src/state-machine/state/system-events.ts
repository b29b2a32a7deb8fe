/**
 * Builds the system events for task and worker changes. Events never contain secrets, such as inputs, proofs
 * or lease IDs.
 */
import type { TaskRecord, WorkerRecord } from "../records.ts";
import { RULE } from "../rules.ts";
import { currentAttempt } from "./task-lifecycle.ts";

export interface SystemEvent {
  /** The event's type, such as `task.completed` or `worker.dead`. */
  readonly name: string;
  readonly body: Readonly<Record<string, string | number | boolean>>;
}

/**
 * Extracts an error's code. Events omit the full message, because it may be long and should be deleted with
 * the task.
 */
const ERROR_CODE = /^[\w.-]{1,64}(?=:|$)/;

/** Returns the event fields for an attempt that has just ended without a proof, if there is one. */
function lastAttempt(before: TaskRecord | undefined, task: TaskRecord): SystemEvent["body"] {
  const held = before && currentAttempt(before);
  const ended = held && task.attempts.findLast(({ lease_id }) => lease_id === held.lease_id);
  if (ended?.outcome === undefined || task.status === "completed") return {};
  const [errorCode] = (ended.outcome === "failed" && ERROR_CODE.exec(ended.error ?? "")) || [];
  return {
    last_worker_id: ended.worker_id,
    last_outcome: ended.outcome,
    ...(errorCode === undefined ? {} : { error_code: errorCode }),
  };
}

/** Returns `task.created` for a new task, or `task.<status>` if its status has changed. */
export function taskEvent(
  before: TaskRecord | undefined,
  task: TaskRecord,
  rules: number,
): SystemEvent | undefined {
  if (before?.status === task.status) return undefined;
  const { task_id, circuit, status, grants, worker_id } = task;
  return {
    name: `task.${before === undefined ? "created" : status}`,
    body: {
      task_id,
      circuit,
      status,
      ...(grants === 0 ? {} : { attempt: grants }),
      ...(worker_id === undefined ? {} : { worker_id }),
      ...(task.verified === false && { verified: false }),
      ...(rules >= RULE.eventsNameFailures && lastAttempt(before, task)),
    },
  };
}

/**
 * Returns the events for a change to a worker: `worker.registered` for a new process, or any of
 * `worker.<state>`, `worker.draining` and `worker.paused`.
 */
export function workerEvents(before: WorkerRecord | undefined, worker: WorkerRecord): readonly SystemEvent[] {
  const { worker_id, boot_id, state, draining, paused_until, failures = 0 } = worker;
  const of = (what: string): SystemEvent => ({ name: `worker.${what}`, body: { worker_id } });
  if (before?.boot_id !== boot_id) return [of("registered")];
  return [
    ...(before.state === state ? [] : [of(state)]),
    ...(draining && !before.draining ? [of("draining")] : []),
    ...(paused_until === undefined || paused_until === before.paused_until
      ? []
      : [
          {
            name: "worker.paused",
            body: { worker_id, until: new Date(paused_until).toISOString(), failures },
          },
        ]),
  ];
}

export function workerRemoved(workerId: string): SystemEvent {
  return { name: "worker.removed", body: { worker_id: workerId } };
}
