/**
 * Estimates the memory used by large task records. A task with thousands of public signals can take up to 330
 * kB, so limiting the number of tasks isn't enough.
 */
import type { TaskRecord } from "../records.ts";
import { RULE } from "../rules.ts";

/**
 * A task's signals count toward its size only if there are more than this many. Circuits that large require
 * version 8, so older logs never hit the limits below.
 */
const ORDINARY_SIGNALS_MAX = 256;
const STRING_BYTES = 24;
/** The estimated memory for a file's name, ID and hash. Tasks can have files only since version 8. */
const FILE_BYTES = 250;
const ATTEMPT_BYTES = 300;
const FAILED_WORKER_BYTES = 100;
/** The estimated memory for a parent's name and ID. */
export const PARENT_BYTES = 150;

/** A command stops changing more tasks once their estimated size reaches this budget. */
export const CHANGED_STATEMENT_BYTES = 4_000_000;
/**
 * Limits the total `statementBytes` of leased tasks, because every replica keeps their records in memory.
 * Once the limit is reached, tasks that would add to the total stay in the queue.
 */
export const LEASED_STATEMENT_BYTES = 8_000_000;

/**
 * Estimates the memory used by a task's file and parent references, and by its signals if it has unusually
 * many.
 */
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

function signalBytes(publicInputs: TaskRecord["public_inputs"]): number {
  if (publicInputs.length <= ORDINARY_SIGNALS_MAX) return 0;
  return publicInputs.reduce((bytes, signal) => bytes + STRING_BYTES + (signal?.length ?? 0), 0);
}

/**
 * Estimates the memory used by a task's attempts and failed-worker list, if it has more than one attempt. A
 * day of failures can add up to 80 kB.
 */
export function attemptBytesOf({ attempts, avoids, failing }: TaskRecord, rules: number): number {
  if (attempts.length <= 1 || rules < RULE.countsAttemptBytes) return 0;
  const listed = FAILED_WORKER_BYTES * ((failing ?? avoids)?.workers.length ?? 0);
  return attempts.reduce((bytes, { error = "" }) => bytes + ATTEMPT_BYTES + error.length, listed);
}
