/**
 * Distinguishes a backup's files from those of other programs, and tells the user how to fix their ownership
 * after a run as a different user.
 */
import { accessSync, constants, existsSync, readdirSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { Problem } from "../../process/problem.ts";
import { shellWord } from "../../src/util/shell.ts";
import { warn } from "../terminal/output.ts";
import { parseSettings, SETTINGS } from "./directory-settings.ts";
import { EXPORT, headOf } from "./export-file.ts";
import { UUID } from "./file-copy.ts";
import { isMetadata } from "./foreign-entries.ts";
import { BACKUP_ENTRIES, earlierIn, GENERATIONS } from "./generations.ts";
import { FOUNDING, readFoundingFile } from "./last-backup.ts";
import { SPARE } from "./lifecycle.ts";
import { readManifest } from "./manifest.ts";
import { SCRATCH, TRASH } from "./scratch.ts";

/** The names that a backup may delete or overwrite. */
const RESERVED = [...BACKUP_ENTRIES, SETTINGS, SCRATCH, TRASH, SPARE];

/**
 * Lists a directory. A missing one counts as empty, because another machine's backup may delete it at any
 * time.
 */
function entriesOf(path: string): readonly string[] {
  try {
    return readdirSync(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw error;
  }
}

/**
 * Checks whether `path` is or contains a file. Empty directories don't count, because a first backup creates
 * some before it writes its settings.
 */
function containsData(path: string): boolean {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return false;
  return !stats.isDirectory() || entriesOf(path).some((name) => containsData(join(path, name)));
}

/**
 * Checks whether Troika has used this directory for backups. A single recognizable file is enough, so that a
 * damaged backup can still be replaced.
 */
async function isBackupDirectory(directory: string): Promise<boolean> {
  function unlessDenied(error: NodeJS.ErrnoException): undefined {
    if (error.code === "EACCES") throw error;
  }
  return (
    Object.keys(parseSettings(directory) ?? {}).length > 0 ||
    (await headOf(join(directory, EXPORT)).catch(unlessDenied)) !== undefined ||
    (await readManifest(directory).catch(unlessDenied)) !== undefined ||
    typeof (await readFoundingFile(directory))?.export_id === "string" ||
    earlierIn(directory).some((path) => existsSync(join(path, EXPORT)))
  );
}

/**
 * Recognizes our entries in the scratch directory: a UUID-named subdirectory per run, or the files that
 * releases up to 0.7.0 wrote there directly.
 */
const isOwnScratch = (name: string): boolean =>
  UUID.test(name) || [EXPORT, FOUNDING, "earlier-"].some((prefix) => name.startsWith(prefix));

function foreignScratchIn(directory: string): string | undefined {
  const path = join(directory, SCRATCH);
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() === false) return path;
  const name = entriesOf(path).find((name) => !isOwnScratch(name) && !isMetadata(name));
  return name && join(path, name);
}

export function foreignEntry(path: string): Problem {
  return new Problem(
    `${path} doesn't belong to a Troika backup, and a backup could delete or overwrite it. Move it elsewhere, or back up to a dedicated directory.`,
  );
}

/**
 * Checks that no other program uses a name that the backup needs. Doesn't write anything.
 * @throws {Problem} If there is a conflict.
 */
export async function requireOwnEntries(directory: string): Promise<void> {
  // Look for data first. A concurrent first backup writes its settings before any data, so if we see its
  // data, we will see its settings too.
  const used = RESERVED.map((name) => join(directory, name)).find(containsData);
  if (used === undefined) return;
  const foreign = (await isBackupDirectory(directory)) ? foreignScratchIn(directory) : used;
  if (foreign !== undefined) throw foreignEntry(foreign);
}

/**
 * Builds a chown command that covers only the backup's own entries, because other programs may share the
 * directory.
 */
function chownCommand(directory: string, uid: number): string {
  const own = [...RESERVED, GENERATIONS, ".gitignore"];
  const paths = entriesOf(directory)
    .filter(
      (name) => own.includes(name) || name.startsWith(`${SCRATCH}-`) || /^earlier-(\d{4}|before)-/.test(name),
    )
    .map((name) => shellWord(resolve(directory, name)));
  return `\`sudo chown -hR ${uid} ${paths.join(" ")}\``;
}

function isDeniedInside(directory: string, error: unknown): error is NodeJS.ErrnoException {
  const { code, path = "" } = error as NodeJS.ErrnoException;
  if (code !== "EACCES" || !resolve(path).startsWith(`${resolve(directory)}/`)) return false;
  try {
    // If the directory itself is inaccessible, the original error already explains the problem.
    accessSync(directory, constants.R_OK | constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/**
 * Runs a backup, and prints a chown command if the directory's files belong to the wrong user.
 *
 * Only the user who wrote a backup can read it, so one manual run with sudo locks out a job that runs as an
 * ordinary user. Both the manual run and the failing job print the command. We don't run it automatically as
 * root, because the regular job may now run as root, and because links in another user's directory could
 * redirect a recursive chown.
 */
export async function withOwnerAdvice(directory: string, backUp: () => Promise<void>): Promise<void> {
  const ownerOfExport = () => statSync(join(directory, EXPORT), { throwIfNoEntry: false })?.uid;
  const before = ownerOfExport();
  try {
    await backUp();
  } catch (error) {
    const uid = process.geteuid?.();
    if (!uid || !isDeniedInside(directory, error)) throw error;
    throw new Problem(
      `The backup failed: permission denied for ${error.path}. Another user, such as root, may have run a backup in this directory. If the regular job runs as that user, run this command as that user too. Otherwise, restore the ownership with ${chownCommand(directory, uid)}.`,
    );
  }
  if (before && before !== ownerOfExport())
    warn(
      `the previous backup belonged to user ${before}, who can't read this one. If the regular job runs as that user, restore the ownership with ${chownCommand(directory, before)}`,
    );
}
