/**
 * Hides provers' messages from the callers who may not read a task's input. A message can quote a private file
 * or a short value, which the pool can't redact.
 */
import { type Caller, mayChange } from "../owners.ts";
import type { AttemptRecord, TaskRecord } from "../records.ts";

/** The start of the only stored error that has no code. It is replicated state, so it never changes. */
export const GIVEN_UP = "given up after ";

/**
 * Replaces the message in `CODE: MESSAGE` with a fixed text. A code can contain colons, but no spaces.
 *
 * @param isSealed Whether the task is sealed, so that its pool has withheld the reason from the owner too.
 */
export function withoutMessage(error: string, isSealed = false): string {
  const readers = isSealed ? "" : " The task's owner and operators can read it in the task.";
  return `${/^\S+: /.exec(error)?.[0] ?? ""}the prover's message is private.${readers}`;
}

/** Whether a prover wrote the attempt's error. The cluster writes the errors for all other outcomes. */
const isProvers = ({ outcome }: AttemptRecord): boolean => outcome === "failed";

/**
 * Whether the cluster wrote all of the task's error. A task keeps only its latest attempts, so an error of
 * unknown origin counts as a prover's.
 */
function isClusters({ error, status, failed_parent, attempts }: TaskRecord): boolean {
  if (status === "expired" || failed_parent !== undefined || error?.startsWith(GIVEN_UP)) return true;
  return attempts.some((attempt) => attempt.error === error && !isProvers(attempt));
}

/** Returns the task with its errors, and those of its attempts, as the caller may read them. */
export function withVisibleErrors(task: TaskRecord, by: Caller | undefined): TaskRecord {
  if (mayChange(task, by)) return task;
  const hide = <One extends { readonly error?: string }>(one: One): One =>
    one.error === undefined
      ? one
      : { ...one, error: withoutMessage(one.error, task.sealed_to !== undefined) };
  const attempts = task.attempts.map((attempt) => (isProvers(attempt) ? hide(attempt) : attempt));
  return { ...(isClusters(task) ? task : hide(task)), attempts };
}
