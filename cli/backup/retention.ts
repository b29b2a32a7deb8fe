/** The retention period of a backup directory. lifecycle.ts applies it. */
import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { commandLine } from "../../process/installation.ts";
import { shellWord, warn } from "../terminal/output.ts";
import { EXPORT } from "./export-file.ts";
import { type FolderSettings, readFolderSettings, writeFolderSettings } from "./folder-settings.ts";
import { dayOf, generationsIn } from "./generations.ts";
import { withLease } from "./lease.ts";
import { MANIFEST } from "./manifest.ts";

const KEEP_DAYS = 7;

/**
 * Returns the defaults for a directory without a settings file. The retention period covers all existing
 * generations, so that losing the settings doesn't delete any.
 */
export function defaultSettings(folder: string, has_backup: boolean): FolderSettings {
  const days = new Set(generationsIn(folder).map(dayOf)).size;
  const is_older = has_backup && days === 0 && !existsSync(join(folder, MANIFEST));
  return is_older ? {} : { keep_days: Math.max(KEEP_DAYS, days + 1) };
}

export function warnIfOnlyNewestIsKept(folder: string): void {
  const settings = readFolderSettings(folder) ?? defaultSettings(folder, existsSync(join(folder, EXPORT)));
  if (settings.keep_days !== undefined) return;
  warn(
    `${folder} was created by an older release, so it keeps only its newest backup. To keep a week of backups, including any erased inputs in them, run \`${commandLine(`backup ${shellWord(folder)} --keep ${KEEP_DAYS}`)}\` once. To keep only the newest and silence this warning, use --keep 0`,
  );
}

export async function setKeepDays(folder: string, keep_days: number): Promise<void> {
  await mkdir(folder, { recursive: true, mode: 0o700 });
  await withLease(folder, () => writeFolderSettings(folder, { ...readFolderSettings(folder), keep_days }));
}
