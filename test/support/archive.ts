import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type Architecture, archiveFiles, buildOwnFiles } from "../../scripts/release/contents.ts";
import { tarOf } from "../../scripts/release/tar.ts";

/**
 * Builds the release archive for this machine's architecture in `scratch`, and returns its path. We skip
 * compression, because it would take longer than the rest of the build.
 */
export async function buildArchive(scratch: string): Promise<string> {
  const path = join(scratch, "release.tar");
  await writeFile(
    path,
    tarOf(archiveFiles(await buildOwnFiles(scratch), process.arch as Architecture, scratch)),
  );
  return path;
}
