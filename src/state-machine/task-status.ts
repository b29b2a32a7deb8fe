/**
 * Task statuses and their properties. Other code either consults this table or defines its own
 * `Record<TaskStatus, …>`, so that adding a status fails to compile until it is handled everywhere.
 */

/** What a client can do with a task. */
export type TaskAction = "cancel" | "retry" | "delete";

/**
 * Groups statuses by lifecycle stage. A `waiting` task has only its index entry in memory, and a `leased`
 * task is held by a worker.
 */
export type TaskPhase = "waiting" | "leased" | "ended";

const STATUSES = {
  blocked: { phase: "waiting", queued: false, cancel: true, retry: false, delete: false },
  scheduled: { phase: "waiting", queued: true, cancel: true, retry: true, delete: false },
  pending: { phase: "waiting", queued: true, cancel: true, retry: false, delete: false },
  assigned: { phase: "leased", queued: false, cancel: true, retry: false, delete: false },
  in_progress: { phase: "leased", queued: false, cancel: true, retry: false, delete: false },
  completed: { phase: "ended", queued: false, cancel: false, retry: false, delete: true },
  failed: { phase: "ended", queued: false, cancel: false, retry: true, delete: true },
  cancelled: { phase: "ended", queued: false, cancel: false, retry: true, delete: true },
  expired: { phase: "ended", queued: false, cancel: false, retry: true, delete: true },
} as const satisfies Record<string, { phase: TaskPhase; queued: boolean } & Record<TaskAction, boolean>>;

export type TaskStatus = keyof typeof STATUSES;
export type StatusIn<Phase extends TaskPhase> = {
  [Status in TaskStatus]: (typeof STATUSES)[Status]["phase"] extends Phase ? Status : never;
}[TaskStatus];
export type EndedStatus = StatusIn<"ended">;

export const TASK_STATUSES = /* @__PURE__ */ Object.keys(STATUSES) as readonly TaskStatus[];

export function statusesIn<Phase extends TaskPhase>(...phases: readonly Phase[]): StatusIn<Phase>[] {
  return TASK_STATUSES.filter((status): status is StatusIn<Phase> =>
    phases.some((phase) => phase === STATUSES[status].phase),
  );
}

export function isWaiting(status: TaskStatus): status is StatusIn<"waiting"> {
  return STATUSES[status].phase === "waiting";
}

/** Whether a task with this status is in the queue that workers pull from. */
export function isQueued(status: TaskStatus): boolean {
  return STATUSES[status].queued;
}

export function isLeased(status: TaskStatus): status is StatusIn<"leased"> {
  return STATUSES[status].phase === "leased";
}

export function hasEnded(status: TaskStatus): status is EndedStatus {
  return STATUSES[status].phase === "ended";
}

/** Whether the action always has an effect on a task with this status. */
export function allows(status: TaskStatus, action: TaskAction): boolean {
  return STATUSES[status][action];
}
