/** Chooses between the bucket and the disk store of a host. */

import { lstatSync } from "node:fs";
import { rm } from "node:fs/promises";
import { commandLine } from "../../process/installation.ts";
import { Problem } from "../../process/problem.ts";
import { keysIn, scratchDirectory, storeDirectory } from "../disk-store/objects.ts";
import { type DiskStore, serveDiskStore } from "../disk-store/server.ts";
import { removeStamp, renewStamp, requireSameStore } from "../disk-store/stamp.ts";

/**
 * Starts the host's disk store, or returns undefined if it doesn't use one.
 * @throws {Problem} If the directory isn't this host's store, or a bucket is configured while files remain on
 *   disk.
 */
export async function openHostStore(
  directory: string,
  { S3_URL }: Readonly<Record<string, string>>,
): Promise<DiskStore | undefined> {
  const dir = storeDirectory(directory);
  await requireSameStore(dir);
  if (lstatSync(dir, { throwIfNoEntry: false }) === undefined) return undefined;
  if (!S3_URL) {
    const store = await serveDiskStore(dir);
    await renewStamp(dir);
    return store;
  }
  if (!(await keysIn(dir, "files/").next()).done)
    throw new Problem(
      `S3_URL is set, but this host still has files in ${dir}. Move them to the bucket with \`${commandLine(`hosts move-files ${directory}`)}\`, or remove S3_URL.`,
    );
  await removeStamp(dir);
  await rm(scratchDirectory(dir), { recursive: true, force: true });
  return undefined;
}
