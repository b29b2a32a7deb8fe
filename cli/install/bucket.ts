/** Configures a bucket for an installed server, and migrates its files from disk. */
import { writePrivate } from "../../process/files/write-private.ts";
import { Problem } from "../../process/problem.ts";
import { keysIn, storeDirectory } from "../disk-store/objects.ts";
import { readVariables } from "../host-settings/settings.ts";
import { jsonText } from "../hosts/record.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { type Paths, pathsIn } from "../system/paths.ts";
import { withTokensLocked } from "../tokens/secrets-file.ts";
import type { HostFiles, Texts } from "./host-files.ts";
import { HOST_UNIT } from "./host-service.ts";
import { type Machine, runTroika } from "./machine.ts";

export const isBucketSetting = ([name]: readonly [string, string]): boolean => name.startsWith("S3_");

export function hasFilesOnDisk(directory: string): Promise<boolean> {
  return asOwnerOf(directory, async () => !(await keysIn(storeDirectory(directory), "files/").next()).done);
}

/**
 * Returns the S3 settings to add, or undefined if no migration is needed. The result is empty if an
 * interrupted run has already added them.
 * @param given The settings that were passed to `--variables`.
 */
export async function planBucket(
  paths: Paths,
  { variables }: HostFiles,
  given: Texts,
): Promise<Texts | undefined> {
  if (variables.S3_URL) return (await hasFilesOnDisk(paths.host)) ? {} : undefined;
  if (!given.S3_URL) return undefined;
  return Object.fromEntries(Object.entries(given).filter(isBucketSetting));
}

function changeVariables(paths: Paths, change: (variables: Texts) => Texts): Promise<void> {
  const write = () =>
    writePrivate(paths.host, { "variables.json": jsonText(change(readVariables(paths.variables))) });
  return withTokensLocked(paths.variables, () => asOwnerOf(paths.variables, write));
}

/**
 * Moves the host's files to the bucket, and leaves the host stopped. On failure, restarts the host with its
 * files intact.
 */
export async function moveToBucket(machine: Machine, added: Texts): Promise<void> {
  const paths = pathsIn(machine.root);
  // The host stops first, so that no file is added during the move.
  await machine.run("systemctl", "stop", HOST_UNIT);
  // `hosts move-files` reads the bucket from the host's settings.
  await changeVariables(paths, (variables) => ({ ...variables, ...added }));
  // Run the move in a separate process, because it permanently drops root privileges.
  if (await runTroika(["hosts", "move-files", paths.host], {})) return;
  // If the files have already left the disk, the bucket has the only copy, and its settings must stay.
  if (await hasFilesOnDisk(paths.host))
    await changeVariables(paths, (variables) =>
      Object.fromEntries(Object.entries(variables).filter(([name]) => !(name in added))),
    );
  await machine.run("systemctl", "start", HOST_UNIT);
  throw new Problem(
    "Moving the files to the bucket failed, but no files were lost. Fix the problem and rerun the command.",
  );
}
