/** Failed tasks by reason, for the overview. */
import type { TaskView } from "../../api/tasks.ts";
import { endingOf } from "./tasks/timeline.ts";

type Failed = Pick<TaskView, "error" | "worker_id" | "circuit" | "completed_at">;

export interface FailureGroup {
  /** Continues a sentence that begins with the name of the prover. */
  readonly reason: string;
  /** The prover, if the task names one. */
  readonly worker_id: string | undefined;
  readonly circuit: string;
  readonly count: number;
  /** When the newest one failed. */
  readonly last: string | undefined;
  /** What its prover has written about it. */
  readonly message: string | undefined;
}

/** An error is a code, a colon and a sentence. Provers have codes of their own. */
function reasonOf({ error }: Failed): string {
  const code = error?.split(":")[0];
  if (code === undefined) return "gave no reason";
  return endingOf(code)?.words ?? `reported “${code}”`;
}

function messageOf({ error = "" }: Failed): string | undefined {
  return error.slice(error.indexOf(":") + 1).trim() || undefined;
}

/** The largest groups first. */
export function failureGroups(tasks: readonly Failed[]): readonly FailureGroup[] {
  const groups = new Map<string, FailureGroup>();
  for (const task of tasks) {
    const { worker_id, circuit, completed_at } = task;
    const reason = reasonOf(task);
    const key = JSON.stringify([reason, worker_id, circuit]);
    const { count, last, message } = groups.get(key) ?? { count: 0, last: undefined, message: undefined };
    const newest =
      last === undefined || (completed_at ?? "") > last
        ? { last: completed_at, message: messageOf(task) }
        : { last, message };
    groups.set(key, { reason, worker_id, circuit, count: count + 1, ...newest });
  }
  return [...groups.values()].sort((one, other) => other.count - one.count);
}
