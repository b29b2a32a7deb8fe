/**
 * The earlier backups of a folder. Each is a whole backup folder of its own, so every release can import it, and none changes it.
 * Those in `generations` expire. Those named `earlier-…` have data that the cluster may have lost, and only a person deletes them.
 */
import { existsSync, readdirSync } from "node:fs";
import { mkdir, rename, rm } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { flush } from "../../process/files/flush.ts";
import type { FileRecord } from "../../src/state-machine/file-records.ts";
import { EXPORT, headOf } from "./export-file.ts";
import { duplicate, duplicateFiles, flawOf, partPath, removeTree } from "./file-copy.ts";
import { FOUNDING, type LastBackup } from "./last-backup.ts";
import { MANIFEST } from "./manifest.ts";

export const GENERATIONS = "generations";
export const SERVER_FILE = "server.json";
/** What this folder has is never needed after its run has ended. */
export const SCRATCH = ".incomplete";
const EXPIRING = /^\d{4}-\d\d-\d\dT\d{6}Z-[\w-]{1,8}$/;
const HELD = /^earlier-/;

function foldersIn(parent: string, pattern: RegExp): readonly string[] {
  const entries = existsSync(parent) ? readdirSync(parent, { withFileTypes: true }) : [];
  return entries
    .flatMap((entry) => (entry.isDirectory() && pattern.test(entry.name) ? join(parent, entry.name) : []))
    .sort();
}

/** Returns the paths, oldest first. */
export const generationsIn = (folder: string): readonly string[] =>
  foldersIn(join(folder, GENERATIONS), EXPIRING);
export const heldIn = (folder: string): readonly string[] => foldersIn(folder, HELD);
export const earlierIn = (folder: string): readonly string[] => [...generationsIn(folder), ...heldIn(folder)];

/** The id comes from a file, so it must not lead to another path. */
const suffixOf = (export_id: string): string => `-${export_id.slice(0, 8).replaceAll(/\W/g, "-")}`;

export function hasGenerationOf(folder: string, export_id: string): boolean {
  return earlierIn(folder).some((path) => path.endsWith(suffixOf(export_id)));
}

export function generationPath(folder: string, { created_at, export_id }: LastBackup): string {
  return join(folder, GENERATIONS, `${created_at.slice(0, 19).replaceAll(":", "")}Z${suffixOf(export_id)}`);
}

export function heldPath(folder: string, { created_at, export_id }: LastBackup): string {
  return join(folder, `earlier-${created_at.slice(0, 10)}${suffixOf(export_id)}`);
}

/** Leaves the last backup in place too, so the folder has one at every moment. */
export async function keepLast(folder: string, last: LastBackup, path: string): Promise<void> {
  const partial = join(folder, SCRATCH, basename(path));
  if (existsSync(path)) {
    // An earlier run may have kept the files while a person had moved their export away.
    if (last.path === undefined || existsSync(join(path, EXPORT))) return;
    await duplicate(last.path, partial);
    if (existsSync(partial)) await rename(partial, join(path, EXPORT));
    return flush(path);
  }
  await mkdir(join(partial, "files"), { recursive: true, mode: 0o700 });
  await duplicateFiles(join(folder, "files"), join(partial, "files"), last.file_ids);
  if (last.path !== undefined) await duplicate(last.path, join(partial, EXPORT));
  for (const name of [MANIFEST, FOUNDING, SERVER_FILE])
    if (existsSync(join(folder, name))) await duplicate(join(folder, name), join(partial, name));
  await flush(partial);
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await rename(partial, path);
  await flush(dirname(path));
  await flush(folder);
}

/** The generation is renamed first, so that an interrupted deletion leaves nothing that looks like a backup. */
export async function removeGeneration(folder: string, path: string): Promise<void> {
  const doomed = join(folder, `${SCRATCH}-expired`);
  await removeTree(doomed);
  await rename(path, doomed);
  await removeTree(doomed);
}

/**
 * Returns the generations that are neither the second newest backup, nor the last one of a day that is kept.
 * @param today the day of the newest backup, which is not among `paths`
 * @param second the backup before it, which a wrong clock may have given any date
 */
export function expired(
  paths: readonly string[],
  days: number,
  today: string,
  second = paths.at(-1),
): readonly string[] {
  if (days === 0) return paths;
  const lastOfDay = new Map(paths.map((path) => [basename(path).slice(0, 10), path]));
  const dates = [...lastOfDay.keys()].reverse();
  // Dates of a clock that was ahead must not keep the real days out.
  const ranked = [...dates.filter((date) => date < today), ...dates.filter((date) => date > today)];
  const kept = new Set([second, ...ranked.slice(0, days - 1).map((date) => lastOfDay.get(date))]);
  return paths.filter((path) => !kept.has(path));
}

/** Generations share a damaged copy with the newest backup. This gives them its new one. */
export async function shareRepair(folder: string, file: FileRecord): Promise<void> {
  for (const files of earlierIn(folder).map((path) => join(path, "files"))) {
    if (((await flawOf(files, file)) ?? "missing") === "missing") continue;
    for (const part of file.parts.keys()) {
      const partial = join(folder, SCRATCH, `${file.file_id}.repair`);
      await duplicate(partPath(join(folder, "files"), file, part), partial);
      await rename(partial, partPath(files, file, part));
      // A rename does nothing if both names are links to one file.
      await rm(partial, { force: true });
    }
    await flush(join(files, file.file_id));
  }
}

/** Returns the folder itself or one of its generations, if that has this export. */
export async function backupWith(folder: string, export_id: string): Promise<string | undefined> {
  for (const path of [folder, ...earlierIn(folder)])
    if ((await headOf(join(path, EXPORT)).catch(() => undefined))?.export_id === export_id) return path;
  return undefined;
}
