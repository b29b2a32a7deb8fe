/** The retention period of a backup directory. lifecycle.ts applies it. */
import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { commandLine } from "../../process/installation.ts";
import { shellWord } from "../../src/util/shell.ts";
import { warn } from "../terminal/output.ts";
import {
  type DirectorySettings,
  readDirectorySettings,
  writeDirectorySettings,
} from "./directory-settings.ts";
import { EXPORT } from "./export-file.ts";
import { dayOf, generationsIn } from "./generations.ts";
import { withLease } from "./lease.ts";
import { MANIFEST } from "./manifest.ts";

const KEEP_DAYS = 7;

/**
 * Returns the defaults for a directory without a settings file. The retention period covers all existing
 * generations, so that losing the settings doesn't delete any.
 */
export function defaultSettings(directory: string, hasBackup: boolean): DirectorySettings {
  const days = new Set(generationsIn(directory).map(dayOf)).size;
  const isOlder = hasBackup && days === 0 && !existsSync(join(directory, MANIFEST));
  return isOlder ? {} : { keep_days: Math.max(KEEP_DAYS, days + 1) };
}

export function warnIfOnlyNewestIsKept(directory: string): void {
  const settings =
    readDirectorySettings(directory) ?? defaultSettings(directory, existsSync(join(directory, EXPORT)));
  if (settings.keep_days !== undefined) return;
  warn(
    `${directory} was created by an older release, so it keeps only its newest backup. To keep a week of backups, including any erased inputs in them, run \`${commandLine(`backup ${shellWord(directory)} --keep ${KEEP_DAYS}`)}\` once. To keep only the newest and silence this warning, use --keep 0`,
  );
}

export async function setKeepDays(directory: string, keepDays: number): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await withLease(directory, () =>
    writeDirectorySettings(directory, { ...readDirectorySettings(directory), keep_days: keepDays }),
  );
}
