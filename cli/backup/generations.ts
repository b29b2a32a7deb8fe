/**
 * Names and finds the earlier backups in a directory. Each is a complete backup directory of its own, so any
 * release can import it. Nothing here changes the disk: see lifecycle.ts for that.
 */
import { existsSync, readdirSync } from "node:fs";
import { basename, join } from "node:path";
import { EXPORT, headOf } from "./export-file.ts";
import { FOUNDING, type LastBackup } from "./last-backup.ts";
import { MANIFEST } from "./manifest.ts";
import { SERVER_FILE } from "./server-file.ts";

export const GENERATIONS = "generations";
/**
 * Matches a generation's name. The leading sequence number determines the order, because clocks can move
 * backward.
 */
const EXPIRING = /^\d{7}-\d{4}-\d\d-\d\dT\d{6}Z-[\w-]{1,8}$/;
const NUMBER_DIGITS = 7;
/** The entries that make up a single backup, whether it is the latest or an earlier one. */
export const BACKUP_ENTRIES: readonly string[] = [EXPORT, MANIFEST, FOUNDING, SERVER_FILE, "files"];
const HELD = /^earlier-/;

function directoriesIn(parent: string, pattern: RegExp): readonly string[] {
  const entries = existsSync(parent) ? readdirSync(parent, { withFileTypes: true }) : [];
  return entries
    .flatMap((entry) => (entry.isDirectory() && pattern.test(entry.name) ? join(parent, entry.name) : []))
    .sort();
}

/** Returns the paths of a backup directory's generations, oldest first. */
export const generationsIn = (directory: string): readonly string[] =>
  directoriesIn(join(directory, GENERATIONS), EXPIRING);
export const heldIn = (directory: string): readonly string[] => directoriesIn(directory, HELD);
export const earlierIn = (directory: string): readonly string[] => [
  ...generationsIn(directory),
  ...heldIn(directory),
];

/**
 * Derives a directory name suffix from an export ID. The ID comes from a file, so it is sanitized to prevent
 * path traversal.
 */
export const suffixOf = (exportId: string): string => `-${exportId.slice(0, 8).replaceAll(/\W/g, "-")}`;

export function hasGenerationOf(directory: string, exportId: string): boolean {
  return earlierIn(directory).some((path) => path.endsWith(suffixOf(exportId)));
}

/** Returns a generation's name without its number, which leaves its time and ID. */
export const unnumbered = (generation: string): string => basename(generation).slice(NUMBER_DIGITS + 1);
export const dayOf = (generation: string): string => unnumbered(generation).slice(0, 10);

/** Returns the path of this backup's generation, whether or not that exists yet. */
export function generationPath(directory: string, { created_at, export_id }: LastBackup): string {
  const name = `${created_at.slice(0, 19).replaceAll(":", "")}Z${suffixOf(export_id)}`;
  const generations = generationsIn(directory);
  const number = Number.parseInt(basename(generations.at(-1) ?? "0"), 10) + 1;
  return (
    generations.find((path) => path.endsWith(name)) ??
    join(directory, GENERATIONS, `${String(number).padStart(NUMBER_DIGITS, "0")}-${name}`)
  );
}

export function heldPath(directory: string, { created_at, export_id }: LastBackup): string {
  return join(directory, `earlier-${created_at.slice(0, 10)}${suffixOf(export_id)}`);
}

const headIn = (path: string) => headOf(join(path, EXPORT)).catch(() => undefined);

/**
 * Finds an export in the directory itself, in an earlier backup, or in any subdirectory where an operator has
 * saved another export of the same cluster, such as that of a surviving host.
 */
export async function backupWith(directory: string, exportId: string): Promise<string | undefined> {
  for (const path of [directory, ...earlierIn(directory)])
    if ((await headIn(path))?.export_id === exportId) return path;
  const latest = await headIn(directory);
  for (const path of directoriesIn(directory, /^[^.]/)) {
    const head = await headIn(path);
    if (head?.export_id === exportId && head.cluster_id === latest?.cluster_id) return path;
  }
  return undefined;
}
