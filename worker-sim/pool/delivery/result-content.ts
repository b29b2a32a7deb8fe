/** Reads a result file or directory as it is uploaded, and detects whether it has changed on disk. */
import { open, stat } from "node:fs/promises";
import { FILE_BYTES_MAX } from "../../../src/api/constants.ts";
import { type FileSource, sha256Of } from "../../../src/client/files.ts";
import { sourceOf } from "../../../src/client/open-file.ts";
import type { FileContent } from "../../../src/state-machine/file-records.ts";
import { tarOf } from "../../results/tar.ts";

export const DAMAGED_LOG = "discarded a result that was damaged in the spool. Check this machine's disk";

/** Thrown when a result on disk no longer matches the hash that was recorded when it was spooled. */
export class ResultDamaged extends Error {}

/** Calls `use` with the bytes of a result. Those of a directory are a tar archive. */
export async function withResult<Value>(
  path: string,
  use: (source: FileSource) => Promise<Value>,
): Promise<Value> {
  if ((await stat(path)).isDirectory()) return use(await tarOf(path));
  const file = await open(path);
  try {
    return await use(await sourceOf(file, path));
  } finally {
    await file.close();
  }
}

/** Returns a result's hash and size, or undefined if it is too large to be delivered anyway. */
export function contentOf(path: string): Promise<FileContent | undefined> {
  return withResult(path, async (source) =>
    source.size > FILE_BYTES_MAX ? undefined : { sha256: await sha256Of(source, {}), bytes: source.size },
  );
}
