/**
 * A run builds everything in its own scratch directory, and changes the backup by renaming entries out of it.
 * That makes each change atomic. It also fences a run that has lost its lease: the next run deletes the
 * scratch directory first, so the late renames fail.
 */
import { existsSync, readdirSync } from "node:fs";
import { rename } from "node:fs/promises";
import { join } from "node:path";
import { flush } from "../../process/files/flush.ts";
import { SETTINGS } from "./directory-settings.ts";
import { EXPORT, headOf } from "./export-file.ts";
import { removeTree } from "./file-copy.ts";
import { isDirectory } from "./hard-links.ts";
import { FOUNDING, readFoundingFile } from "./last-backup.ts";
import type { RequireLease } from "./lease.ts";
import { MANIFEST } from "./manifest.ts";

export const SCRATCH = ".incomplete";
/** The temporary name of a directory that is being deleted. The next run removes any leftover. */
export const TRASH = `${SCRATCH}-expired`;

/** The backup directory as seen by the run that holds its lease. */
export interface Workspace {
  readonly folder: string;
  /** This run's subdirectory of {@link SCRATCH}. */
  readonly scratch: string;
  readonly requireLease: RequireLease;
}

/**
 * Renames a directory before deleting it, so that an interrupted deletion leaves nothing that looks like a
 * backup.
 * @param salvage Called after the rename, to move out anything worth keeping.
 */
export async function discard(
  directory: string,
  path: string,
  salvage?: (doomed: string) => Promise<void>,
): Promise<void> {
  const doomed = join(directory, TRASH);
  await removeTree(doomed);
  if (!existsSync(path)) return;
  await rename(path, doomed);
  await salvage?.(doomed);
  await removeTree(doomed);
}

/** Deletes the scratch directories of all runs. */
export async function clearScratch({ folder, requireLease }: Workspace): Promise<void> {
  requireLease();
  await discard(folder, join(folder, SCRATCH));
}

async function moveOut(scratch: string, directory: string, names: readonly string[]): Promise<void> {
  for (const name of names) await rename(join(scratch, name), join(directory, name));
  await flush(directory);
}

/**
 * Makes the backup in the scratch directory the latest one. Renaming the export is the commit point.
 *
 * The settings are moved first, so that the new export is never checked against a report that predates it.
 * founding.json is moved last, because {@link finishPublishing} uses it to recognize an interrupted run.
 */
export function publish({ folder, scratch }: Workspace): Promise<void> {
  return moveOut(scratch, folder, [SETTINGS, EXPORT, MANIFEST, FOUNDING]);
}

/** Completes the renames of a run that was killed after its commit point. */
export async function finishPublishing({ folder }: Workspace): Promise<void> {
  const parent = join(folder, SCRATCH);
  if (!isDirectory(parent)) return;
  const head = await headOf(join(folder, EXPORT)).catch(() => undefined);
  for (const scratch of readdirSync(parent).map((name) => join(parent, name))) {
    if (head === undefined || !isDirectory(scratch)) continue;
    if ((await readFoundingFile(scratch))?.export_id !== head.export_id) continue;
    const left = [MANIFEST, FOUNDING].filter((name) => existsSync(join(scratch, name)));
    await moveOut(scratch, folder, left);
  }
}
