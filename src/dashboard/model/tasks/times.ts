/** The two times that the list and the page of a task both show. For a completed task, they add up to its whole life. */
import type { TaskView } from "../../../api/tasks.ts";
import { isWaiting } from "../../../state-machine/task-status.ts";

export type Timed = Pick<TaskView, "status" | "created_at" | "started_at" | "completed_at">;

/** Until the last attempt began, or until `now_ms` while the task waits. */
export function waitedMs({ status, created_at, started_at, completed_at }: Timed, now_ms: number): number {
  const end = isWaiting(status) ? undefined : (started_at ?? completed_at);
  return Math.max(0, (end === undefined ? now_ms : Date.parse(end)) - Date.parse(created_at));
}

/** Until the proof was accepted, which includes its verification. */
export function provedMs({ status, started_at, completed_at }: Timed): number | undefined {
  if (status !== "completed" || started_at === undefined || completed_at === undefined) return undefined;
  return Date.parse(completed_at) - Date.parse(started_at);
}
