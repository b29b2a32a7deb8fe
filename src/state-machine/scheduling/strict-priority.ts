/** The order of waiting tasks by the rules of version 1: strictly by priority. */
import type { TaskRecord } from "../records.ts";

type Ranked = Pick<TaskRecord, "priority" | "sequence">;

export function higherBefore(a: Ranked, b: Ranked): boolean {
  return a.priority === b.priority ? a.sequence < b.sequence : a.priority > b.priority;
}
