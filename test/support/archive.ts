import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type Architecture, archiveFiles, buildOwnFiles } from "../../scripts/release/contents.ts";
import { tarOf } from "../../scripts/release/tar.ts";

/**
 * Writes this machine's release archive into `scratch`, and returns its path. It isn't compressed, which
 * would take most of the time.
 */
export async function buildArchive(scratch: string): Promise<string> {
  const path = join(scratch, "release.tar");
  await writeFile(
    path,
    tarOf(archiveFiles(await buildOwnFiles(scratch), process.arch as Architecture, scratch)),
  );
  return path;
}
