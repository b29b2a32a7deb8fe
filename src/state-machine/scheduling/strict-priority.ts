/** The queue order in state machine version 1, which sorts strictly by priority. */
import type { TaskRecord } from "../records.ts";

type Ranked = Pick<TaskRecord, "priority" | "sequence">;

export function higherBefore(a: Ranked, b: Ranked): boolean {
  return a.priority === b.priority ? a.sequence < b.sequence : a.priority > b.priority;
}
