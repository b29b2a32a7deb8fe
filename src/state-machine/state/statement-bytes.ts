/** A task with thousands of public signals has a record of up to 330 kB. Limits on the number of tasks do not bound these. */
import type { TaskRecord } from "../records.ts";
import { RULE } from "../rules.ts";

/** Only circuits of rules 8 and later have more signals, so older logs never meet the limits below. */
const ORDINARY_SIGNALS_MAX = 256;
const STRING_BYTES = 24;
/** The memory of a file's name, id and hash. Tasks have files only since rules 8. */
const FILE_BYTES = 250;
const ATTEMPT_BYTES = 300;
const FAILED_WORKER_BYTES = 100;
/** The memory of a parent's name and id. */
export const PARENT_BYTES = 150;

/** The limit for the tasks that one command changes. */
export const CHANGED_STATEMENT_BYTES = 4_000_000;
/** The limit for all leased tasks, whose records are in the memory of every replica. */
export const LEASED_STATEMENT_BYTES = 8_000_000;

/** Memory of a task's references to files and parents, and of its signals if they are more than ordinary. */
export function statementBytes({
  public_inputs,
  files,
  after,
}: Pick<TaskRecord, "public_inputs" | "files" | "after">): number {
  let bytes = signalBytes(public_inputs);
  if (files !== undefined)
    for (const file of Object.values(files)) bytes += FILE_BYTES + ("url" in file ? 2 * file.url.length : 0);
  return after === undefined ? bytes : bytes + PARENT_BYTES * Object.keys(after).length;
}

function signalBytes(public_inputs: TaskRecord["public_inputs"]): number {
  if (public_inputs.length <= ORDINARY_SIGNALS_MAX) return 0;
  return public_inputs.reduce((bytes, signal) => bytes + STRING_BYTES + (signal?.length ?? 0), 0);
}

/** Memory of a task's attempts and of the workers that it avoids, if it has more than one attempt. A day of faults leaves up to 80 kB. */
export function attemptBytes({ attempts, avoids, failing }: TaskRecord, rules: number): number {
  if (attempts.length <= 1 || rules < RULE.countsAttemptBytes) return 0;
  const listed = FAILED_WORKER_BYTES * ((failing ?? avoids)?.workers.length ?? 0);
  return attempts.reduce((bytes, { error = "" }) => bytes + ATTEMPT_BYTES + error.length, listed);
}
