/**
 * Validates the result that a prover wrote to `{output}`. It may be a file, or a directory that is uploaded
 * as a tar archive. Any problem is thrown as a `ProverError`.
 */

import { access, constants, lstat } from "node:fs/promises";
import { join } from "node:path";
import type { Proved } from "../contract/prover.ts";
import { ProverError } from "../failures/prover-error.ts";
import { namesIn } from "./tar.ts";

type ExternalResult = Pick<Proved, "proof" | "public_inputs" | "output">;

function noResult(wrote: string): ProverError {
  return new ProverError("no-proof", `The prover reported success, but ${wrote}.`);
}

/**
 * Checks that `output` is a usable result. Symbolic links are rejected, because they would break when the
 * attempt's directory is removed.
 */
export async function externalResult(output: string, mayBeEmpty: boolean): Promise<ExternalResult> {
  const found = await lstat(output).catch(() => undefined);
  if (!found?.isFile() && !found?.isDirectory())
    throw noResult("wrote no regular file or directory to {output}");
  if ((found.isFile() ? found.size : await bytesIn(output)) === 0 && !mayBeEmpty)
    throw noResult('wrote 0 bytes to {output}. If an empty result is valid, set "empty_output" to true');
  return { proof: {}, public_inputs: [], output };
}

async function bytesIn(directory: string): Promise<number> {
  let bytes = 0;
  for (const name of await namesIn(directory)) {
    const found = await lstat(join(directory, name));
    const shown = `${JSON.stringify(name)} in {output}`;
    if (found.isFile()) bytes += found.size;
    else if (!found.isDirectory()) throw noResult(`${shown} is not a regular file or directory`);
    // Check permissions now, because an unreadable file would stall the upload forever.
    await access(join(directory, name), constants.R_OK).catch(() => {
      throw noResult(`the pool's user has no permission to read ${shown}`);
    });
  }
  return bytes;
}
