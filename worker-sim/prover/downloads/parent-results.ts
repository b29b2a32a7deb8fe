/** Fetches the results of a task's parents, which its prover receives as files. */

import { createHash } from "node:crypto";
import { writeFile } from "node:fs/promises";
import type { StoredFile } from "../../../src/api/files.ts";
import type { TaskResult } from "../../../src/api/graphs.ts";
import { ClientError } from "../../../src/client/errors.ts";
import type { Parents } from "../../../src/state-machine/graph-records.ts";
import type { Store } from "../../artifacts/stored.ts";
import type { ProofJob } from "../../contract/proof-job.ts";
import { ProverError } from "../../failures/prover-error.ts";

/** Returns the job with its parents' results added to `files`. */
export function withParentFiles(job: ProofJob & { readonly after?: Parents | undefined }): ProofJob {
  if (job.after === undefined) return job;
  const results = Object.entries(job.after).map(([name, parent]) => [name, { parent }]);
  return { ...job, files: { ...job.files, ...Object.fromEntries(results) } };
}

/** Hashes what a prover receives for a parent. The hash survives a restore, unless the parent is proved again. */
export function hashOfResult(result: TaskResult): string {
  return result.file?.sha256 ?? createHash("sha256").update(JSON.stringify(result)).digest("hex");
}

/**
 * Fetches a parent task's result. A verified proof is written to `path`. For an external result, this returns
 * the stored file for the caller to download like any other. Throws `ProverError` on failure.
 *
 * @param hashes Receives the result's hash.
 */
export async function fetchParentResult(
  store: Store | undefined,
  taskId: string,
  path: string,
  signal: AbortSignal,
  hashes?: Map<string, string>,
): Promise<StoredFile | undefined> {
  if (store?.result === undefined)
    throw new ProverError("files-missing", "this pool cannot read the results of parents", {
      fault: "machine",
    });
  const result = await store.result(taskId, { signal }).catch((cause: unknown) => {
    if (!(cause instanceof ClientError)) throw cause;
    // The cluster retains the parents of an unfinished task, so an error here can't be the task's fault.
    const message = `the result of the parent ${taskId} cannot be read: ${cause.message}`;
    throw new ProverError("files-missing", message, { cause, fault: "transient" });
  });
  hashes?.set(taskId, hashOfResult(result));
  if (result.file !== undefined) return result.file;
  await writeFile(path, JSON.stringify(result), { mode: 0o600 }).catch((cause: Error) => {
    const message = `the result of the parent ${taskId} cannot be saved: ${cause.message}`;
    throw new ProverError("files-missing", message, { cause, fault: "machine" });
  });
  return undefined;
}
