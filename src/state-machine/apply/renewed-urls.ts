/**
 * Updates an open task's URLs when it is resubmitted with new ones. Signed URLs expire, so deduplication
 * ignores URLs, and a duplicate submission can carry fresh ones.
 */
import type { NamedFiles } from "../file-records.ts";
import type { SubmittedTask, TaskRecord } from "../records.ts";
import type { State } from "../state/state.ts";
import { mayStillRun } from "../state/task-lifecycle.ts";

function urlOf(file: unknown): string | undefined {
  const { url } = Object(file) as { readonly url?: unknown };
  return typeof url === "string" ? url : undefined;
}

/**
 * Returns the files of a duplicate that replace those of the open task. Files in the cluster's store are never
 * replaced, because the worker that holds the lease may be reading them.
 */
export function renewedFiles(open: TaskRecord, files: NamedFiles = {}): NamedFiles {
  const renewed = Object.entries(files).filter(([name, file]) => {
    const before = open.files?.[name];
    return before !== undefined && !("file_id" in before) && before.url !== urlOf(file);
  });
  return Object.fromEntries(renewed);
}

export function renewUrls(
  state: State,
  open: TaskRecord,
  { input, input_bytes = 0, files }: SubmittedTask,
): void {
  const ofInput = urlOf(input) !== undefined && urlOf(input) !== urlOf(state.inputOf(open));
  const ofFiles = renewedFiles(open, files);
  if (!ofInput && Object.keys(ofFiles).length === 0) return;
  // The old URL may have caused the task's failures, so clear its worker exclusions.
  const { avoids: _, failing: _f, ...unfailed } = open;
  const task: TaskRecord = {
    ...unfailed,
    attempts: open.attempts.map((one) => (mayStillRun(one) ? { ...one, outdated: true } : one)),
    ...(open.files && { files: { ...open.files, ...ofFiles } }),
  };
  if (ofInput) state.replaceInput({ ...task, input, input_bytes }, open);
  else state.putTask(task, open);
}
