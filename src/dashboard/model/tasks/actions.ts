/** Which actions a task allows. The server has the same table, and decides. */
import { allows as statusAllows, type TaskStatus } from "../../../state-machine/task-status.ts";

export type TaskAction = "retry" | "cancel";

export function allows(action: TaskAction, status: TaskStatus): boolean {
  return statusAllows(status, action);
}
