/** The files of one attempt that its lease names. */

import { createHash } from "node:crypto";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { FILE_EXTENSION, FILE_NAME } from "../../../src/proofs/systems/fields.ts";
import type { ArtifactCache } from "../../artifacts/cache.ts";
import { hardLink } from "../../artifacts/links.ts";
import { decryptInPlace } from "../../sealed/files.ts";
import { asMissingFiles } from "./missing-files.ts";
import { fetchParentResult } from "./parent-results.ts";
import { ProverError } from "../../failures/prover-error.ts";
import { fetchInput } from "./registered-circuit.ts";
import type { Turn } from "../../contract/turn.ts";
import type { ProofJob } from "../../contract/proof-job.ts";

/** The task's files lie in this folder of the attempt's directory. */
export const INPUTS_FOLDER = "files";
/** This folder has second names with extensions, because commands that read the folder above rely on its bare names. */
const NAMED_FOLDER = "named";
export const OUTPUT_FILE = "output";

/** Throws `ProverError` if the pool's own prover would read none of the task's files. A misspelt name must not lead to the proof of another input. */
export function assertReadableFiles({ files }: ProofJob): void {
  if (files === undefined || "input" in files || "witness" in files) return;
  throw new ProverError(
    "files-missing",
    "the task has no file named input or witness, and only a prover command can read other files",
  );
}

/**
 * Returns the paths by name. Throws `ProverError`.
 * @param hashes receives the SHA-256 hash that each downloaded file must have on the disk, by name
 */
export async function fetchTaskFiles(
  cache: ArtifactCache,
  { files = {} }: ProofJob,
  directory: string,
  signal: AbortSignal,
  turn?: Turn,
  hashes?: Map<string, string>,
): Promise<Readonly<Record<string, string>>> {
  turn?.worksIn(directory, cache.workspaces);
  const paths: Record<string, string> = {};
  for (const [name, named] of Object.entries(files)) {
    const { extension, key } = "parent" in named ? {} : named;
    if (!FILE_NAME.test(name) || (extension !== undefined && !FILE_EXTENSION.test(extension)))
      throw new ProverError("invalid-input", "one of the task's files has an invalid name");
    await mkdir(join(directory, INPUTS_FOLDER), { recursive: true, mode: 0o700 });
    const path = join(directory, INPUTS_FOLDER, name);
    const file = "parent" in named ? await fetchParentResult(cache.store, named.parent, path, signal) : named;
    if (file !== undefined)
      await fetchInput(
        cache,
        "url" in file ? file : { ...file, url: `file ${name}` },
        path,
        signal,
        turn,
      ).catch((cause: unknown) => {
        throw "parent" in named ? ofParent(cause, name, named.parent) : cause;
      });
    const plain = key === undefined ? undefined : hashes && createHash("sha256");
    if (key !== undefined) await decryptInPlace(path, key, signal, plain);
    if (file !== undefined) hashes?.set(name, plain?.digest("hex") ?? file.sha256);
    paths[name] = extension === undefined ? path : await secondName(path, directory, name + extension);
  }
  return paths;
}

/** The usual advice for a lost file is to upload it again, which is impossible for a result. */
function ofParent(error: unknown, name: string, parent: string): unknown {
  if (!(error instanceof ProverError) || error.code !== "input-gone") return error;
  return error.withMessage(
    `file ${name}: the cluster's store has lost the result of the parent ${parent}. Restore the files from a backup and retry, or delete that parent and submit the pipeline again.`,
  );
}

/** The second name is a hard link, because some provers resolve a symbolic one before they look at the name. */
async function secondName(path: string, directory: string, name: string): Promise<string> {
  await mkdir(join(directory, NAMED_FOLDER), { recursive: true, mode: 0o700 });
  await hardLink(path, join(directory, NAMED_FOLDER, name)).catch(asMissingFiles);
  return join(directory, NAMED_FOLDER, name);
}
