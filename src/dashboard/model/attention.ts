/** Failed tasks by reason, for the overview. */
import { headline } from "../../api/headline.ts";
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
  /** The prover's message about the failure, in one line. */
  readonly message: string | undefined;
  /** Whether all tasks of the group have this message. */
  readonly alike: boolean;
}

/** An error is a code, a colon and a sentence. Provers have codes of their own. */
function reasonOf({ error }: Failed): string {
  const code = error?.split(":")[0];
  if (code === undefined) return "gave no reason";
  return endingOf(code)?.words ?? `reported “${code}”`;
}

function messageOf({ error = "" }: Failed): string | undefined {
  return headline(error.slice(error.indexOf(":") + 1)) || undefined;
}

/** Groups the tasks by their reasons, with the largest group first. */
export function failureGroups(tasks: readonly Failed[]): readonly FailureGroup[] {
  const groups = new Map<string, FailureGroup>();
  for (const task of tasks) {
    const { worker_id, circuit, completed_at } = task;
    const reason = reasonOf(task);
    const key = JSON.stringify([reason, worker_id, circuit]);
    const own = { last: completed_at, message: messageOf(task) };
    const { count, last, message, alike } = groups.get(key) ?? { count: 0, alike: true, ...own };
    const newest = (completed_at ?? "") > (last ?? "") ? own : { last, message };
    const same = alike && message === own.message;
    groups.set(key, { reason, worker_id, circuit, count: count + 1, alike: same, ...newest });
  }
  return [...groups.values()].sort((one, other) => other.count - one.count);
}

/** Shows a message as that of the whole group only if all its tasks have it. */
export function detailOf({ worker_id, reason, message, alike }: FailureGroup): string {
  const what = `${worker_id ?? "A prover"} ${reason}`;
  if (message === undefined) return what;
  return alike ? `${what}: ${message}` : `${what}, with different messages. One of them: ${message}`;
}
