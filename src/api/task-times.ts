/**
 * Computes the waiting and proving times shown in the task list and on a task's page. For a completed task,
 * they add up to the time from submission to completion.
 */

import { isWaiting } from "../state-machine/task-status.ts";
import type { TaskView } from "./tasks.ts";

export type Timed = Pick<TaskView, "status" | "created_at" | "started_at" | "completed_at">;

/**
 * Returns the time from submission until the last attempt started, or until `nowMs` if the task is still
 * waiting.
 */
export function waitingTimeMs(
  { status, created_at, started_at, completed_at }: Timed,
  nowMs: number,
): number {
  const end = isWaiting(status) ? undefined : (started_at ?? completed_at);
  return Math.max(0, (end === undefined ? nowMs : Date.parse(end)) - Date.parse(created_at));
}

/** Returns the time from the start of proving until the proof was verified and accepted. */
export function provingTimeMs({ status, started_at, completed_at }: Timed): number | undefined {
  if (status !== "completed" || started_at === undefined || completed_at === undefined) return undefined;
  return Date.parse(completed_at) - Date.parse(started_at);
}

/** Returns how long the last attempt ran, or has been running. Returns undefined while the task is waiting. */
export function runningTimeMs(
  { status, started_at, completed_at }: Timed,
  nowMs: number,
): number | undefined {
  if (isWaiting(status) || started_at === undefined) return undefined;
  return Math.max(
    0,
    (completed_at === undefined ? nowMs : Date.parse(completed_at)) - Date.parse(started_at),
  );
}
